<?xml version="1.0" encoding="UTF-8"?>
<!--
  The configuration of the container image, with the ports of ActiveMQ's image.
  Environment variables add logins and other nodes. Mount your own file over this one for anything else.
-->
<broker xmlns="http://activemq.apache.org/schema/core" brokerName="localhost" dataDirectory="${activemq.data}">
  <transportConnectors>
    <transportConnector name="openwire" uri="tcp://0.0.0.0:61616"/>
    <transportConnector name="amqp" uri="amqp://0.0.0.0:5672"/>
    <transportConnector name="stomp" uri="stomp://0.0.0.0:61613"/>
    <transportConnector name="mqtt" uri="mqtt://0.0.0.0:1883"/>
    <transportConnector name="ws" uri="ws://0.0.0.0:61614"/>
  </transportConnectors>
</broker>
