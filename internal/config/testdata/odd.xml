<broker xmlns="http://activemq.apache.org/schema/core" brokerName="${name:odd}" dataDirectory="/var/lib/odd">
  <persistenceAdapter>
    <replicatedLevelDB directory="/var/lib/odd/store" replicas="2" sync="local_disk" zkSessionTmeout="15s"
      zkAddress="zk1,zk2:2182" connectUrl="tcp://outside:4000" logSize="104857600" weight="7" flushDelay="50"/>
  </persistenceAdapter>
  <destinationPolicy>
    <policyMap>
      <defaultEntry><policyEntry queuePrefetch="5"/></defaultEntry>
      <policyEntries>
        <policyEntry queue="orders.>" queuePrefetch="10" memoryLimit="8 mb" expireMessagesPeriod="0" producerFlowControl="true">
          <deadLetterStrategy><individualDeadLetterStrategy queuePrefix="DLQ." processNonPersistent="true"/></deadLetterStrategy>
        </policyEntry>
        <policyEntry queue="orders.eu.*">
          <deadLetterStrategy><sharedDeadLetterStrategy deadLetterQueue="queue://EU.DLQ" processExpired="false"/></deadLetterStrategy>
        </policyEntry>
        <policyEntry topic="news" topicPrefetch="3"><deadLetterStrategy><discarding/></deadLetterStrategy></policyEntry>
      </policyEntries>
    </policyMap>
  </destinationPolicy>
  <systemUsage>
    <systemUsage sendFailIfNoSpaceAfterTimeout="3000">
      <memoryUsage><memoryUsage limit="128 mb"/></memoryUsage>
      <storeUsage><storeUsage limit="2gb"/></storeUsage>
    </systemUsage>
  </systemUsage>
  <transportConnectors>
    <transportConnector name="s" uri="stomp+nio://127.0.0.1:0?transport.hbGracePeriodMultiplier=2&amp;transport.defaultHeartBeat=5000,10000"/>
  </transportConnectors>
</broker>
