<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>io.dibs</groupId><artifactId>dibs-parent</artifactId><version>0.9.0</version></parent>
  <artifactId>dibs-client</artifactId>
  <name>Dibs client</name>
  <description>The Java client of Dibs.</description>
  <dependencies>
    <!-- HTTP with a connection pool. -->
    <dependency><groupId>org.apache.httpcomponents.client5</groupId><artifactId>httpclient5</artifactId></dependency>
    <!-- JSON. It is small enough to shade, so the application's Jackson stays its own. -->
    <dependency><groupId>com.google.code.gson</groupId><artifactId>gson</artifactId></dependency>
    <!-- The reference implementation of webhook signatures. -->
    <dependency><groupId>com.standardwebhooks</groupId><artifactId>standardwebhooks</artifactId><version>1.3.0</version></dependency>
    <!-- Logs through the application's logger. -->
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-api</artifactId></dependency>
    <dependency><groupId>org.postgresql</groupId><artifactId>postgresql</artifactId><scope>test</scope></dependency>
  </dependencies>
  <build>
    <plugins>
      <!-- Spring would detect both libraries, and change the application's own RestClient and message converters. -->
      <plugin>
        <artifactId>maven-shade-plugin</artifactId><version>3.6.2</version>
        <executions><execution><goals><goal>shade</goal></goals></execution></executions>
        <configuration>
          <artifactSet><includes><include>org.apache.httpcomponents.*:*</include><include>com.google.code.gson:gson</include></includes></artifactSet>
          <relocations>
            <relocation><pattern>org.apache.hc</pattern><shadedPattern>io.dibs.shaded.hc</shadedPattern></relocation>
            <relocation><pattern>com.google.gson</pattern><shadedPattern>io.dibs.shaded.gson</shadedPattern></relocation>
          </relocations>
          <filters>
            <filter>
              <artifact>*:*</artifact>
              <excludes><exclude>META-INF/versions/**</exclude><exclude>META-INF/DEPENDENCIES</exclude><exclude>META-INF/MANIFEST.MF</exclude></excludes>
            </filter>
            <!-- All have the same licence. -->
            <filter><artifact>org.apache.httpcomponents.core5:*</artifact><excludes><exclude>META-INF/LICENSE</exclude></excludes></filter>
          </filters>
          <transformers>
            <transformer implementation="org.apache.maven.plugins.shade.resource.AppendingTransformer"><resource>META-INF/NOTICE</resource></transformer>
          </transformers>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
