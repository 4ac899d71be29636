<?xml version="1.0" encoding="UTF-8"?>
<!-- A large configuration with most policy attributes, including unsupported ones. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:amq="http://activemq.apache.org/schema/core">
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="trading" dataDirectory="/var/lib/trading" persistent="true"
    schedulerSupport="true" schedulePeriodForDestinationPurge="10000" maxPurgedDestinationsPerSweep="50"
    offlineDurableSubscriberTimeout="604800000" offlineDurableSubscriberTaskSchedule="3600000"
    useVirtualTopics="true" useMirroredQueues="false" advisorySupport="true" maxSchedulerRepeatAllowed="500">

    <destinations>
      <queue physicalName="orders.in"/>
      <queue physicalName="${extra:orders.late}"/>
      <topic physicalName="prices.fx"/>
    </destinations>

    <destinationPolicy>
      <policyMap>
        <defaultEntry>
          <policyEntry producerFlowControl="true" memoryLimit="16 mb" gcInactiveDestinations="true" inactiveTimoutBeforeGC="300000"/>
        </defaultEntry>
        <policyEntries>
          <policyEntry queue="orders.>" prioritizedMessages="true" useConsumerPriority="true" strictOrderDispatch="true"
            queuePrefetch="1" maxPageSize="1000" optimizedDispatch="true" lazyDispatch="false" expireMessagesPeriod="60000"
            consumersBeforeDispatchStarts="2" timeBeforeDispatchStarts="2000" messageGroupMapFactoryType="bucket?bucketCount=4096"
            maxQueueMessages="100000" maxQueueBytes="1 gb" overflow="dropOldest" enableAudit="false" persistJMSRedelivered="true">
            <dispatchPolicy><strictOrderDispatchPolicy/></dispatchPolicy>
            <deadLetterStrategy>
              <individualDeadLetterStrategy queuePrefix="DLQ." queueSuffix=".failed" useQueueForQueueMessages="true" processExpired="false" processNonPersistent="true" expiration="86400000"/>
            </deadLetterStrategy>
            <pendingQueuePolicy><vmQueueCursor/></pendingQueuePolicy>
            <messageGroupMapFactory><simpleMessageGroupMapFactory/></messageGroupMapFactory>
          </policyEntry>
          <policyEntry queue="audit,audit.archive" allConsumersExclusiveByDefault="true">
            <deadLetterStrategy><discarding/></deadLetterStrategy>
          </policyEntry>
          <policyEntry topic="prices.>" topicPrefetch="500" alwaysRetroactive="true" advisoryForSlowConsumers="true" advisoryForDiscardingMessages="true" sendAdvisoryIfNoConsumers="true">
            <dispatchPolicy><roundRobinDispatchPolicy/></dispatchPolicy>
            <pendingMessageLimitStrategy><prefetchRatePendingMessageLimitStrategy multiplier="2.5"/></pendingMessageLimitStrategy>
            <messageEvictionStrategy><uniquePropertyMessageEvictionStrategy propertyName="symbol" evictExpiredMessagesHighWatermark="1000"/></messageEvictionStrategy>
            <subscriptionRecoveryPolicy><fixedCountSubscriptionRecoveryPolicy maximumSize="20"/></subscriptionRecoveryPolicy>
            <slowConsumerStrategy><abortSlowAckConsumerStrategy maxTimeSinceLastAck="60000" abortConnection="true"/></slowConsumerStrategy>
          </policyEntry>
          <policyEntry topic="news.>">
            <pendingMessageLimitStrategy><constantPendingMessageLimitStrategy limit="50"/></pendingMessageLimitStrategy>
            <messageEvictionStrategy><oldestMessageWithLowestPriorityEvictionStrategy/></messageEvictionStrategy>
            <subscriptionRecoveryPolicy><queryBasedSubscriptionRecoveryPolicy query="JMSType = 'x'"/></subscriptionRecoveryPolicy>
            <slowConsumerStrategy><abortSlowConsumerStrategy maxSlowCount="5" maxSlowDuration="-1" checkPeriod="15000"/></slowConsumerStrategy>
          </policyEntry>
          <policyEntry tempQueue="true" advisoryForConsumed="true" memoryLimit="1 mb"/>
          <policyEntry tempTopic="true"><dispatchPolicy><simpleDispatchPolicy/></dispatchPolicy></policyEntry>
        </policyEntries>
      </policyMap>
    </destinationPolicy>

    <destinationInterceptors>
      <virtualDestinationInterceptor>
        <virtualDestinations>
          <virtualTopic name="VirtualTopic.>" prefix="Consumer.*." selectorAware="false" concurrentSend="true"/>
          <virtualTopic name="prices.>" prefix="Copy." postfix=".q" selectorAware="true" local="true"/>
          <compositeQueue name="orders.in" forwardOnly="false" copyMessage="true">
            <forwardTo>
              <queue physicalName="audit"/>
              <topic physicalName="orders.seen"/>
            </forwardTo>
          </compositeQueue>
          <compositeTopic name="quotes" sendWhenNotMatched="true">
            <forwardTo>
              <filteredDestination selector="region = 'EU' AND size &gt; 10" queue="quotes.eu"/>
              <filteredDestination selector="region = 'US'" topic="quotes.us"/>
            </forwardTo>
          </compositeTopic>
        </virtualDestinations>
      </virtualDestinationInterceptor>
      <mirroredQueue prefix="" postfix=".mirror" copyMessage="true"/>
    </destinationInterceptors>

    <plugins>
      <redeliveryPlugin fallbackToDeadLetter="true" sendToDlqIfMaxRetriesExceeded="true">
        <redeliveryPolicyMap>
          <redeliveryPolicyMap>
            <redeliveryPolicyEntries>
              <redeliveryPolicy queue="orders.>" maximumRedeliveries="4" initialRedeliveryDelay="5000" redeliveryDelay="10000" useCollisionAvoidance="true"/>
            </redeliveryPolicyEntries>
            <defaultEntry>
              <redeliveryPolicy maximumRedeliveries="-1" useExponentialBackOff="true" backOffMultiplier="2" maximumRedeliveryDelay="60000"/>
            </defaultEntry>
          </redeliveryPolicyMap>
        </redeliveryPolicyMap>
      </redeliveryPlugin>
      <timeStampingBrokerPlugin zeroExpirationOverride="604800000" ttlCeiling="2592000000" futureOnly="true"/>
      <forcePersistencyModeBrokerPlugin persistenceFlag="true"/>
      <discardingDLQBrokerPlugin dropAll="false" dropTemporaryTopics="true" dropTemporaryQueues="false" dropOnly="trash\..* tmp" reportInterval="1000"/>
      <destinationPathSeparatorPlugin pathSeparator="/"/>
      <statisticsBrokerPlugin/>
    </plugins>

    <persistenceAdapter><kahaDB directory="/var/lib/trading/kahadb"/></persistenceAdapter>
    <jobSchedulerStore><jobSchedulerStore directory="/var/lib/trading/jobs"/></jobSchedulerStore>
    <systemUsage>
      <systemUsage sendFailIfNoSpace="true">
        <memoryUsage><memoryUsage limit="96 mb"/></memoryUsage>
        <storeUsage><storeUsage limit="20 gb"/></storeUsage>
        <tempUsage><tempUsage limit="5 gb"/></tempUsage>
        <jobSchedulerUsage><jobSchedulerUsage limit="1 gb"/></jobSchedulerUsage>
      </systemUsage>
    </systemUsage>
    <transportConnectors><transportConnector name="stomp" uri="stomp://127.0.0.1:61613"/></transportConnectors>
  </broker>
</beans>
