<?xml version="1.0" encoding="UTF-8"?>
<!--
  One node of a three-node cluster without ZooKeeper. The peers list names all
  nodes and must be the same on every node. A node finds its own entry by the
  names and addresses of its machine. If that is ambiguous, for example because
  the system does not know the name, set self="node1:61619" or the variable
  QUORATE_SELF.
-->
<broker xmlns="http://activemq.apache.org/schema/core" brokerName="orders" dataDirectory="${activemq.data}">

  <persistenceAdapter>
    <replicatedLevelDB
      directory="${activemq.data}/leveldb"
      peers="node1:61619,node2:61619,node3:61619"
      />
  </persistenceAdapter>

  <destinationPolicy>
    <policyMap>
      <policyEntries>
        <!-- After three redeliveries, or when it expires, a message moves to orders.DLQ. -->
        <policyEntry queue=">" queuePrefetch="1000" maximumRedeliveries="3">
          <deadLetterStrategy>
            <sharedDeadLetterStrategy deadLetterQueue="orders.DLQ"/>
          </deadLetterStrategy>
        </policyEntry>
      </policyEntries>
    </policyMap>
  </destinationPolicy>

  <transportConnectors>
    <transportConnector name="openwire" uri="tcp://0.0.0.0:61616"/>
    <transportConnector name="stomp" uri="stomp://0.0.0.0:61613"/>
  </transportConnectors>

</broker>
