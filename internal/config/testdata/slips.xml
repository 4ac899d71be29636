<broker xmlns="http://activemq.apache.org/schema/core" brokerName="slips" dataDirectory="/var/lib/slips" useVirtualTopics="false">
  <destinationPolicy>
    <policyMap>
      <defaultEntry><policyEntry queuePrefetch="7"/></defaultEntry>
      <policyEntries>
        <policyEntry queue=">" queuePrefetch="1"/>
        <policyEntry topic=">"/>
        <policyEntry queue="a.>.b" queuePrefetch="2"/>
        <policyEntry queue="orders*" queuePrefetch="3"/>
        <policyEntry queue="a..b"/>
        <policyEntry queue=">" queuePrefetch="4" queuPrefetch="5"/>
        <policyEntry queue="idle" gcInactiveDestinations="true" overflow="dropOldest">
          <messageEvictionStrategy><oldestMessageEvictionStrategy/></messageEvictionStrategy>
        </policyEntry>
        <policyEntry queue="x, y .z">
          <deadLetterStrategy><sharedDeadLeterStrategy/></deadLetterStrategy>
          <pendingMessageLimitStrategie/>
        </policyEntry>
      </policyEntries>
    </policyMap>
  </destinationPolicy>
  <destinationInterceptors>
    <virtualDestinationInterceptor>
      <virtualDestinations>
        <virtualTopic name="events.>" prefix="" postfix=""/>
        <compositeQueue name="in" sendWhenNotMatched="true" forwardOnly="false"><forwardTo><queue physicalName="out"/></forwardTo></compositeQueue>
        <compositeTopic name="t" sendWhenNotMatched="true"><forwardTo><queue physicalName="out"/></forwardTo></compositeTopic>
      </virtualDestinations>
    </virtualDestinationInterceptor>
  </destinationInterceptors>
  <plugins>
    <discardingDLQBrokerPlugin/>
    <redeliveryPlugin fallbackToDeadLetter="false"><redeliveryPolicyMap><redeliveryPolicyMap>
      <defaultEntry><redeliveryPolicy backOffMultiplier="3"/></defaultEntry>
    </redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin>
  </plugins>
  <transportConnectors><transportConnector name="stomp" uri="stomp://127.0.0.1:61613"/></transportConnectors>
</broker>
