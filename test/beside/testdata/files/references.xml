<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <!-- References by name to beans outside the broker element. -->
  <!-- ask: queue://a -->
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false" destinationPolicy="#limits" systemUsage="#usage">
    <plugins/>
  </broker>
  <policyMap id="limits" xmlns="http://activemq.apache.org/schema/core"><policyEntries><policyEntry queue="a" queuePrefetch="6"/></policyEntries></policyMap>
  <systemUsage id="usage" xmlns="http://activemq.apache.org/schema/core"><storeUsage><storeUsage limit="3 gb"/></storeUsage></systemUsage>
</beans>
