<project xmlns="http://maven.apache.org/POM/4.0.0" child.project.url.inherit.append.path="false">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.dibs</groupId>
  <artifactId>dibs-parent</artifactId>
  <version>0.9.0</version>
  <packaging>pom</packaging>
  <name>Dibs for Java</name>
  <description>The Java client and the Spring Boot starters of Dibs, a server for first-come, first-served coupons.</description>
  <!-- For a release, `set-publisher` replaces OWNER/REPOSITORY and the group. -->
  <url>https://github.com/OWNER/REPOSITORY</url>
  <licenses><license><name>Apache-2.0</name><url>https://www.apache.org/licenses/LICENSE-2.0.txt</url></license></licenses>
  <developers><developer><name>The Dibs authors</name><url>https://github.com/OWNER/REPOSITORY/graphs/contributors</url></developer></developers>
  <scm child.scm.url.inherit.append.path="false" child.scm.connection.inherit.append.path="false">
    <url>https://github.com/OWNER/REPOSITORY</url>
    <connection>scm:git:https://github.com/OWNER/REPOSITORY.git</connection>
  </scm>
  <modules>
    <module>client</module>
    <module>starter</module>
    <module>starter-test</module>
  </modules>
  <properties>
    <maven.compiler.release>25</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <!-- The image of the test server. A release names the published one. -->
    <dibs.image>dibs:latest</dibs.image>
    <httpcore.version>5.5.1</httpcore.version>
  </properties>
  <dependencyManagement>
    <dependencies>
      <!-- The client's jar contains these, so a shop cannot upgrade them. Spring Boot's versions lag behind security fixes. -->
      <dependency><groupId>org.apache.httpcomponents.client5</groupId><artifactId>httpclient5</artifactId><version>5.7</version></dependency>
      <dependency><groupId>org.apache.httpcomponents.core5</groupId><artifactId>httpcore5</artifactId><version>${httpcore.version}</version></dependency>
      <dependency><groupId>org.apache.httpcomponents.core5</groupId><artifactId>httpcore5-h2</artifactId><version>${httpcore.version}</version></dependency>
      <dependency><groupId>com.google.code.gson</groupId><artifactId>gson</artifactId><version>2.15.0</version></dependency>
      <dependency>
        <groupId>org.springframework.boot</groupId><artifactId>spring-boot-dependencies</artifactId><version>4.2.1</version>
        <type>pom</type><scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>
  <dependencies>
    <!-- Tells Kotlin what can be null. -->
    <dependency><groupId>org.jspecify</groupId><artifactId>jspecify</artifactId><version>1.0.1</version></dependency>
    <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-test</artifactId><scope>test</scope></dependency>
  </dependencies>
  <build>
    <plugins>
      <plugin>
        <artifactId>maven-enforcer-plugin</artifactId><version>3.8.0</version>
        <executions><execution><goals><goal>enforce</goal></goals></execution></executions>
        <configuration>
          <rules>
            <requireMavenVersion><version>3.10</version></requireMavenVersion>
            <requireJavaVersion><version>${maven.compiler.release}</version></requireJavaVersion>
          </rules>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId><version>3.16.0</version>
        <configuration>
          <parameters>true</parameters>
          <compilerArgs><arg>-Xlint:all,-processing,-serial,-classfile</arg><arg>-Xdoclint:all,-missing</arg></compilerArgs>
        </configuration>
      </plugin>
      <plugin><artifactId>maven-resources-plugin</artifactId><version>3.5.0</version></plugin>
      <plugin><artifactId>maven-surefire-plugin</artifactId><version>3.7.0</version></plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId><version>3.5.1</version>
        <!-- Otherwise a second build would shade the shaded jar. -->
        <configuration><forceCreation>true</forceCreation></configuration>
      </plugin>
      <plugin><artifactId>maven-deploy-plugin</artifactId><version>3.2.0</version></plugin>
      <plugin>
        <artifactId>maven-source-plugin</artifactId><version>3.5.0</version>
        <executions><execution><goals><goal>jar-no-fork</goal></goals></execution></executions>
      </plugin>
    </plugins>
  </build>
  <profiles>
    <profile>
      <id>lint</id>
      <properties><maven.compiler.failOnWarning>true</maven.compiler.failOnWarning></properties>
      <build>
        <plugins>
          <plugin>
            <artifactId>maven-checkstyle-plugin</artifactId><version>3.6.0</version>
            <inherited>false</inherited>
            <dependencies>
              <dependency><groupId>com.puppycrawl.tools</groupId><artifactId>checkstyle</artifactId><version>14.6.0</version></dependency>
            </dependencies>
            <configuration>
              <configLocation>checkstyle.xml</configLocation>
              <sourceDirectories><sourceDirectory>${project.basedir}</sourceDirectory></sourceDirectories>
              <consoleOutput>true</consoleOutput>
            </configuration>
            <executions><execution><goals><goal>check</goal></goals></execution></executions>
          </plugin>
        </plugins>
      </build>
    </profile>
    <profile>
      <!-- `verify` adds Javadoc and signatures, and `deploy` publishes at Maven Central. -->
      <id>central</id>
      <build>
        <plugins>
          <plugin>
            <artifactId>maven-javadoc-plugin</artifactId><version>3.12.0</version>
            <configuration><doclint>all,-missing</doclint></configuration>
            <executions><execution><goals><goal>jar</goal></goals></execution></executions>
          </plugin>
          <plugin>
            <artifactId>maven-gpg-plugin</artifactId><version>3.2.8</version>
            <!-- Reads MAVEN_GPG_KEY and MAVEN_GPG_PASSPHRASE, and needs no keyring. -->
            <configuration><signer>bc</signer><useAgent>false</useAgent></configuration>
            <executions><execution><goals><goal>sign</goal></goals></execution></executions>
          </plugin>
          <plugin>
            <groupId>org.sonatype.central</groupId><artifactId>central-publishing-maven-plugin</artifactId><version>0.12.0</version>
            <extensions>true</extensions>
            <configuration><autoPublish>true</autoPublish></configuration>
          </plugin>
        </plugins>
      </build>
    </profile>
  </profiles>
</project>
