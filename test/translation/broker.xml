<?xml version="1.0" encoding="UTF-8"?>
<!-- Configuration of the real ActiveMQ for "make record NAME=translation". -->
<beans xmlns="http://www.springframework.org/schema/beans"
  xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="activemq" persistent="false" useJmx="false">
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:${openwire}"/>
      <transportConnector name="stomp" uri="stomp://127.0.0.1:${stomp}"/>
      <transportConnector name="amqp" uri="amqp://127.0.0.1:${amqp}?transport.transformer=jms"/>
      <transportConnector name="mqtt" uri="mqtt://127.0.0.1:${mqtt}"/>
    </transportConnectors>
  </broker>
</beans>
