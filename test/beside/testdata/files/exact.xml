<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <!-- An exact name takes precedence over a pattern, in any order. -->
  <!-- ask: queue://orders queue://orders.eu -->
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false">
    <destinationPolicy><policyMap><policyEntries>
      <policyEntry queue="orders" queuePrefetch="1"/>
      <policyEntry queue="orders.&gt;" queuePrefetch="2"/>
    </policyEntries></policyMap></destinationPolicy>
  </broker>
</beans>
