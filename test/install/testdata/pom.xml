<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- The libraries of Substitute.java. scripts/sandbox.sh fetches them. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>quorate</groupId>
  <artifactId>testcontainers</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.testcontainers</groupId>
      <artifactId>testcontainers-activemq</artifactId>
      <version>2.0.5</version>
    </dependency>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-client</artifactId>
      <version>5.19.13</version>
    </dependency>
  </dependencies>
</project>
