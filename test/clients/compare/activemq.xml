<beans xmlns="http://www.springframework.org/schema/beans">
  <!-- Both brokers of the comparison read this. DATA, OPENWIRE, LIMITED and STOMP are replaced. -->
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="compared" dataDirectory="DATA" useJmx="false" schedulerSupport="true"
          populateJMSXUserID="true">
    <destinationPolicy>
      <policyMap>
        <policyEntries>
          <policyEntry queue="compare.>">
            <deadLetterStrategy><individualDeadLetterStrategy queuePrefix="DLQ." useQueueForQueueMessages="true" processNonPersistent="false"/></deadLetterStrategy>
          </policyEntry>
          <policyEntry queue="compare.priorities-in-order" prioritizedMessages="true"/>
          <policyEntry queue="compare.exclusive-by-policy" allConsumersExclusiveByDefault="true"/>
          <policyEntry queue="compare.advised-of-messages" advisoryForConsumed="true" advisoryForDelivery="true"/>
          <policyEntry topic="compare.advised-of-messages-of-a-topic" advisoryForConsumed="true" advisoryForDelivery="true"/>
          <policyEntry queue="compare.advised-that-nobody-consumes" sendAdvisoryIfNoConsumers="true"/>
          <policyEntry topic="compare.advised-that-nobody-consumes" sendAdvisoryIfNoConsumers="true"/>
          <policyEntry topic="compare.retroactive">
            <subscriptionRecoveryPolicy><fixedCountSubscriptionRecoveryPolicy maximumSize="2"/></subscriptionRecoveryPolicy>
          </policyEntry>
        </policyEntries>
      </policyMap>
    </destinationPolicy>
    <plugins>
      <redeliveryPlugin fallbackToDeadLetter="true" sendToDlqIfMaxRetriesExceeded="true">
        <redeliveryPolicyMap>
          <redeliveryPolicyMap>
            <redeliveryPolicyEntries>
              <redeliveryPolicy queue="compare.redelivered-by-the-broker" maximumRedeliveries="2" initialRedeliveryDelay="1100" redeliveryDelay="1100"/>
            </redeliveryPolicyEntries>
          </redeliveryPolicyMap>
        </redeliveryPolicyMap>
      </redeliveryPlugin>
    </plugins>
    <persistenceAdapter><kahaDB directory="DATA/store"/></persistenceAdapter>
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:OPENWIRE?wireFormat.maxFrameSize=104857600"/>
      <transportConnector name="limited" uri="tcp://127.0.0.1:LIMITED?wireFormat.maxFrameSize=100000&amp;minmumWireFormatVersion=3"
                          maximumConsumersAllowedPerConnection="3" maximumProducersAllowedPerConnection="2"/>
      <transportConnector name="stomp" uri="stomp://127.0.0.1:STOMP"/>
    </transportConnectors>
  </broker>
</beans>
