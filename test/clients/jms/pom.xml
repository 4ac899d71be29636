<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- What scripts/jms.sh fetches: ActiveMQ's client as applications have it, and the conformance suite of JMS. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>quorate</groupId>
  <artifactId>jms</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <properties>
    <!-- Since 6.0 the packages of JMS are called jakarta.jms, those of the suite as well. -->
    <suite.group>org.fusesource.joram-jms-tests</suite.group>
    <suite>joram-jms-tests</suite>
    <suite.version>1.0</suite.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-client</artifactId>
      <version>${activemq}</version>
    </dependency>
    <dependency>
      <!-- versions 2 to 8 of the protocol -->
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-openwire-legacy</artifactId>
      <version>${legacy}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-nop</artifactId>
      <version>2.0.20</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>2.0.20</version>
    </dependency>
    <dependency>
      <groupId>${suite.group}</groupId>
      <artifactId>${suite}</artifactId>
      <version>${suite.version}</version>
    </dependency>
    <dependency>
      <groupId>junit</groupId>
      <artifactId>junit</artifactId>
      <version>4.13.2</version>
    </dependency>
  </dependencies>
</project>
