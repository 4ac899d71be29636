<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- The libraries of the Spring Boot applications here. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>quorate</groupId>
  <artifactId>boot</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-client</artifactId>
      <version>${activemq}</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-activemq</artifactId>
      <version>4.2.1</version>
    </dependency>
    <dependency>
      <groupId>org.messaginghub</groupId>
      <artifactId>pooled-jms</artifactId>
      <version>3.2.6</version>
    </dependency>
  </dependencies>
</project>
