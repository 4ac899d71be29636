<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <!-- Only the most specific entry applies. Between a.* and a.>, ActiveMQ chooses by its hash order. -->
  <!-- ask: queue://a queue://a.b queue://a.b.c queue://x topic://a topic://x queue://c queue://d -->
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false">
    <destinationPolicy><policyMap><policyEntries>
      <policyEntry queue="a.&gt;" queuePrefetch="3" memoryLimit="2 mb" producerFlowControl="false"/>
      <policyEntry queue="a.b" queuePrefetch="4"/>
      <policyEntry queue="&gt;" maxExpirePageSize="7" expireMessagesPeriod="5000"/>
      <policyEntry topic="&gt;" topicPrefetch="9" advisoryForConsumed="true"/>
      <policyEntry queue="c,d" queuePrefetch="5"/>
    </policyEntries></policyMap></destinationPolicy>
  </broker>
</beans>
