<?xml version="1.0" encoding="UTF-8"?>
<!--
  A single node that accepts clients only from this machine. To change that:

    for a cluster          copy activemq.xml (with ZooKeeper) or peers.xml (without) from
                           /usr/share/doc/quorate/conf/samples to all nodes
    coming from ActiveMQ   put your own activemq.xml here, then run: quorate config check /etc/quorate/activemq.xml
-->
<beans xmlns="http://www.springframework.org/schema/beans">
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="localhost" dataDirectory="/var/lib/quorate">
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:61616"/>
      <transportConnector name="stomp" uri="stomp://127.0.0.1:61613"/>
    </transportConnectors>
  </broker>
</beans>
