<?xml version="1.0" encoding="UTF-8"?>
<!--
  One node of a three-node cluster that uses ZooKeeper. Copy this file to every node.
  Set brokerName, zkAddress and hostname first. hostname differs on each node.

      quorate config check conf/activemq.xml     checks each line; start the node with: quorate start xbean:file:conf/activemq.xml

  docs/reference/configuration.md explains every key.
-->
<beans
  xmlns="http://www.springframework.org/schema/beans"
  xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">

  <!-- brokerName is the name of the whole cluster: the same on all three nodes. -->
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="orders" dataDirectory="${activemq.data}">

    <persistenceAdapter>
      <!--
        replicas     number of nodes in the cluster; a majority must be running
        bind         listen address for replication. Do not change the port later: hostname and port identify the node
        zkAddress    the ZooKeeper servers
        zkPath       the ZooKeeper path of the cluster
        hostname     the address at which the other nodes reach THIS machine
        sync         quorum_disk is always used: a confirmed message is on the disks of a majority
        A node that joins later needs "quorate cluster approve", unless all nodes have the same securityToken.
      -->
      <replicatedLevelDB
        directory="${activemq.data}/leveldb"
        replicas="3"
        bind="tcp://0.0.0.0:61619"
        zkAddress="zk1:2181,zk2:2181,zk3:2181"
        zkPath="/activemq/leveldb-stores"
        hostname="node1"
        sync="quorum_disk"
        />
    </persistenceAdapter>

    <systemUsage>
      <systemUsage>
        <memoryUsage>
          <memoryUsage limit="64 mb"/>
        </memoryUsage>
        <storeUsage>
          <storeUsage limit="100 gb"/>
        </storeUsage>
        <tempUsage>
          <tempUsage limit="50 gb"/>
        </tempUsage>
      </systemUsage>
    </systemUsage>

    <!--
      Only the master opens these ports, so clients list all nodes, as in failover:(tcp://node1:61616,tcp://node2:61616,tcp://node3:61616)
      for Java programs with ActiveMQ's client, and failover:(stomp://node1:61613,stomp://node2:61613,stomp://node3:61613).
    -->
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://0.0.0.0:61616?maximumConnections=1000&amp;wireFormat.maxFrameSize=104857600"/>
      <transportConnector name="stomp" uri="stomp://0.0.0.0:61613?maximumConnections=1000&amp;wireFormat.maxFrameSize=104857600"/>
    </transportConnectors>

  </broker>
</beans>
