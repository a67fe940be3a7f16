<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>io.dibs</groupId><artifactId>dibs-parent</artifactId><version>0.9.0</version></parent>
  <artifactId>dibs-spring-boot-starter</artifactId>
  <name>Dibs Spring Boot starter</name>
  <description>Configures the client of Dibs in Spring Boot.</description>
  <!-- javac runs the configuration processor only on request. -->
  <properties><maven.compiler.proc>full</maven.compiler.proc></properties>
  <dependencies>
    <dependency><groupId>io.dibs</groupId><artifactId>dibs-client</artifactId><version>${project.version}</version></dependency>
    <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-autoconfigure</artifactId><scope>provided</scope></dependency>
    <dependency><groupId>org.springframework</groupId><artifactId>spring-tx</artifactId><optional>true</optional></dependency>
    <dependency><groupId>io.micrometer</groupId><artifactId>micrometer-core</artifactId><optional>true</optional></dependency>
    <!-- Lets an IDE complete the properties. -->
    <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-configuration-processor</artifactId><optional>true</optional></dependency>
  </dependencies>
</project>
