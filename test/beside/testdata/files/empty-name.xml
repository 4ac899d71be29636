<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <!-- Both brokers reject an empty name. -->
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false">
    <destinationPolicy><policyMap><policyEntries>
      <policyEntry queue="" queuePrefetch="1"/>
    </policyEntries></policyMap></destinationPolicy>
  </broker>
</beans>
