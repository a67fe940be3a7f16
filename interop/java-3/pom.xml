<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dibs.interop</groupId>
  <artifactId>java-3</artifactId>
  <version>1</version>
  <dependencies>
    <!-- First, so that Maven takes its version of SLF4J, and not Kafka's. -->
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-nop</artifactId><version>2.0.20</version></dependency>
    <!-- The latest 3.x client. Runs ../java/Suite.java. -->
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>3.9.2</version></dependency>
  </dependencies>
</project>
