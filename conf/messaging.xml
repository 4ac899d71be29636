<?xml version="1.0" encoding="UTF-8"?>
<!--
  Examples of destination policies, dead letter queues, redelivery and virtual destinations. Copy the parts that
  you need into your activemq.xml. This file configures a single node.

      quorate config check conf/messaging.xml                            checks each line
      quorate explain queue orders.eu -c conf/messaging.xml              shows a queue's settings and their source lines

  docs/reference/configuration.md describes every attribute.
-->
<broker xmlns="http://activemq.apache.org/schema/core" brokerName="messaging" dataDirectory="${activemq.data}"
        schedulePeriodForDestinationPurge="60000">

  <!-- These destinations are created at startup. Others are created on first use. -->
  <destinations>
    <queue physicalName="orders.eu"/>
  </destinations>

  <destinationPolicy>
    <policyMap>
      <policyEntries>

        <!-- Only one entry applies: orders.eu inherits nothing from this entry. -->
        <policyEntry queue=">" gcInactiveDestinations="true" inactiveTimeoutBeforeGC="3600000"/>

        <!-- Delivery by priority and in strict order. Each queue has its own dead letter queue, such as DLQ.orders.eu. -->
        <policyEntry queue="orders.>" prioritizedMessages="true" strictOrderDispatch="true" queuePrefetch="50">
          <deadLetterStrategy>
            <individualDeadLetterStrategy queuePrefix="DLQ."/>
          </deadLetterStrategy>
        </policyEntry>

        <!-- Keep at most a million messages and drop the oldest. Quorate only. -->
        <policyEntry queue="telemetry.>" maxQueueMessages="1000000" overflow="dropOldest">
          <deadLetterStrategy>
            <discarding/>
          </deadLetterStrategy>
        </policyEntry>

        <!-- A retroactive subscriber receives the last message. A slow subscriber loses the oldest messages and is later disconnected. -->
        <policyEntry topic="prices.>">
          <pendingMessageLimitStrategy>
            <constantPendingMessageLimitStrategy limit="1000"/>
          </pendingMessageLimitStrategy>
          <subscriptionRecoveryPolicy>
            <lastImageSubscriptionRecoveryPolicy/>
          </subscriptionRecoveryPolicy>
          <slowConsumerStrategy>
            <abortSlowConsumerStrategy maxSlowDuration="60000"/>
          </slowConsumerStrategy>
        </policyEntry>

      </policyEntries>
    </policyMap>
  </destinationPolicy>

  <!-- This element replaces the default virtual topics, so they are listed again here. -->
  <destinationInterceptors>
    <virtualDestinationInterceptor>
      <virtualDestinations>
        <virtualTopic name="VirtualTopic.>" prefix="Consumer.*."/>
        <compositeQueue name="orders.in" sendWhenNotMatched="true">
          <forwardTo>
            <filteredDestination queue="orders.eu" selector="region = 'EU'"/>
            <filteredDestination topic="orders.alarm" selector="amount &gt; 10000"/>
          </forwardTo>
        </compositeQueue>
      </virtualDestinations>
    </virtualDestinationInterceptor>
  </destinationInterceptors>

  <plugins>
    <!-- Redeliver after 1, 2, 4 … seconds, up to a minute. After five redeliveries, the message is dead-lettered. -->
    <redeliveryPlugin>
      <redeliveryPolicyMap>
        <redeliveryPolicyMap>
          <redeliveryPolicyEntries>
            <redeliveryPolicy queue="orders.>" maximumRedeliveries="5" initialRedeliveryDelay="1000"
                              useExponentialBackOff="true" backOffMultiplier="2" maximumRedeliveryDelay="60000"/>
          </redeliveryPolicyEntries>
        </redeliveryPolicyMap>
      </redeliveryPolicyMap>
    </redeliveryPlugin>
  </plugins>

  <persistenceAdapter>
    <kahaDB directory="${activemq.data}/store"/>
  </persistenceAdapter>

  <transportConnectors>
    <transportConnector name="stomp" uri="stomp://127.0.0.1:61613"/>
  </transportConnectors>

</broker>
