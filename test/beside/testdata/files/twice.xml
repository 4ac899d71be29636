<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <!-- The later of two entries for one pattern applies. -->
  <!-- ask: queue://a -->
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false">
    <destinationPolicy><policyMap><policyEntries>
      <policyEntry queue="a" queuePrefetch="1" memoryLimit="2 mb"/>
      <policyEntry queue="a" queuePrefetch="2"/>
    </policyEntries></policyMap></destinationPolicy>
  </broker>
</beans>
