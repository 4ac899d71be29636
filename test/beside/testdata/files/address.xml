<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <!-- differs: A connector with an invalid address -->
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false">
    <transportConnectors><transportConnector uri="stomp://0.0.0.0,61613"/></transportConnectors>
  </broker>
</beans>
