<broker xmlns="http://activemq.apache.org/schema/core" dataDirectory="/var/lib/messaging" schedulerSupport="false"
  maxSchedulerRepeatAllowed="100" advisorySupport="false" schedulePeriodForDestinationPurge="10000"
  maxPurgedDestinationsPerSweep="5" offlineDurableSubscriberTimeout="86400000">
  <destinations><queue physicalName="in"/><topic physicalName="news"/></destinations>
  <destinationPolicy>
    <policyMap>
      <defaultEntry><policyEntry queuePrefetch="5"/></defaultEntry>
      <policyEntries>
        <policyEntry queue="orders.>" queuePrefetch="10" maximumRedeliveries="1"/>
      </policyEntries>
    </policyMap>
  </destinationPolicy>
  <plugins>
    <redeliveryPlugin><redeliveryPolicyMap><redeliveryPolicyMap>
      <redeliveryPolicyEntries>
        <redeliveryPolicy queue="orders.>" maximumRedeliveries="4" initialRedeliveryDelay="5000" redeliveryDelay="10000"/>
      </redeliveryPolicyEntries>
      <defaultEntry>
        <redeliveryPolicy useExponentialBackOff="true" backOffMultiplier="2" maximumRedeliveryDelay="60000"/>
      </defaultEntry>
    </redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin>
    <discardingDLQBrokerPlugin dropAll="false" dropTemporaryTopics="false" dropOnly="trash\..* none"/>
    <timeStampingBrokerPlugin futureOnly="true" ttlCeiling="3600000"/>
    <forcePersistencyModeBrokerPlugin persistenceFlag="true"/>
  </plugins>
  <destinationInterceptors>
    <virtualDestinationInterceptor>
      <virtualDestinations>
        <virtualTopic name="events.>" prefix="Sub.*." selectorAware="true"/>
        <compositeQueue name="in" sendWhenNotMatched="true">
          <forwardTo>
            <queue physicalName="a"/>
            <filteredDestination topic="b" selector="colour = 'red'"/>
          </forwardTo>
        </compositeQueue>
      </virtualDestinations>
    </virtualDestinationInterceptor>
    <mirroredQueue prefix="mirror."/>
  </destinationInterceptors>
</broker>
