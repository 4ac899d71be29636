<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <!-- differs: Element and attribute names in a different case -->
  <!-- ask: queue://a -->
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false">
    <destinationPolicy><policyMap><policyEntries>
      <policyEntry Queue="a" queueprefetch="1"/>
    </policyEntries></policyMap></destinationPolicy>
  </broker>
</beans>
