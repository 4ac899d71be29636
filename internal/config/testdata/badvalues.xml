<broker xmlns="http://activemq.apache.org/schema/core" brokerName="bad" dataDirectory="/var/lib/bad" schedulePeriodForDestinationPurge="soon">
  <destinations><queue physicalName="a.*"/><topic physicalName="b,c"/><queue/></destinations>
  <destinationPolicy>
    <policyMap>
      <policyEntries>
        <policyEntry queue="q" queuePrefetch="many" maximumRedeliveries="-2" overflow="dropNewest" memoryLimit="4 mbit" prioritizedMessages="maybe">
          <deadLetterStrategy><sharedDeadLetterStrategy deadLetterQueue="topic://DLQ"/></deadLetterStrategy>
        </policyEntry>
        <policyEntry topic="t">
          <pendingMessageLimitStrategy><prefetchRatePendingMessageLimitStrategy multiplier="-1"/></pendingMessageLimitStrategy>
          <subscriptionRecoveryPolicy><fixedSizedSubscriptionRecoveryPolicy maximumSize="0"/></subscriptionRecoveryPolicy>
          <messageEvictionStrategy><uniquePropertyMessageEvictionStrategy/></messageEvictionStrategy>
          <slowConsumerStrategy><abortSlowConsumerStrategy checkPeriod="0"/></slowConsumerStrategy>
        </policyEntry>
        <policyEntry tempQueue="perhaps"/>
      </policyEntries>
    </policyMap>
  </destinationPolicy>
  <destinationInterceptors>
    <virtualDestinationInterceptor>
      <virtualDestinations>
        <compositeQueue><forwardTo><queue physicalName="out"/></forwardTo></compositeQueue>
        <compositeQueue name="hole"/>
        <compositeQueue name="loop"><forwardTo><queue physicalName="loop"/><filteredDestination selector="a = 1"/><topic physicalName="x.>"/></forwardTo></compositeQueue>
        <virtualTopic prefix="Consumer.*,"/>
      </virtualDestinations>
    </virtualDestinationInterceptor>
  </destinationInterceptors>
  <plugins>
    <redeliveryPlugin><redeliveryPolicyMap><redeliveryPolicyMap><redeliveryPolicyEntries>
      <redeliveryPolicy queue="q" backOffMultiplier="huge" redeliveryDelay="11 years"/>
    </redeliveryPolicyEntries></redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin>
    <discardingDLQBrokerPlugin dropOnly="(?=x) ["/>
    <forcePersistencyModeBrokerPlugin persistenceFlag="sometimes"/>
  </plugins>
  <transportConnectors><transportConnector name="stomp" uri="stomp://127.0.0.1:61613"/></transportConnectors>
</broker>
