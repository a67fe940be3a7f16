<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dibs.interop</groupId>
  <artifactId>kafka-tools</artifactId>
  <version>1</version>
  <properties><kafka>4.4.0</kafka></properties>
  <dependencies>
    <!-- First, so that Maven takes its version of SLF4J, and not Kafka's. -->
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-nop</artifactId><version>2.0.20</version></dependency>
    <!-- Kafka's tools, and the Apache Kafka broker for comparisons. -->
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>${kafka}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>${kafka}</version></dependency>
  </dependencies>
</project>
