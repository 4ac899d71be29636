<?xml version="1.0" encoding="UTF-8"?>
<!--
  One node that stores alone and serves this machine, until you change it:

    a cluster              take the file activemq.xml (with ZooKeeper) or peers.xml (without) from
                           /usr/share/doc/quorate/conf/samples, on all nodes
    coming from ActiveMQ   put your own activemq.xml here, then: quorate config check /etc/quorate/activemq.xml
-->
<beans xmlns="http://www.springframework.org/schema/beans">
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="localhost" dataDirectory="/var/lib/quorate">
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:61616"/>
      <transportConnector name="stomp" uri="stomp://127.0.0.1:61613"/>
    </transportConnectors>
  </broker>
</beans>
