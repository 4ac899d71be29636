<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- The libraries that scripts/jms.sh fetches for Adapter.java: ActiveMQ's resource adapter. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>quorate</groupId>
  <artifactId>adapter</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-ra</artifactId>
      <version>${activemq}</version>
      <exclusions>
        <exclusion>
          <groupId>org.apache.activemq</groupId>
          <artifactId>activemq-kahadb-store</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
  </dependencies>
</project>
