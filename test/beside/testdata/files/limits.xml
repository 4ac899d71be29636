<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <!-- Units in any case, with and without a space. -->
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false">
    <systemUsage><systemUsage>
      <memoryUsage><memoryUsage limit="48 MB"/></memoryUsage><storeUsage><storeUsage limit="2gb"/></storeUsage><tempUsage><tempUsage limit="1048576 "/></tempUsage>
    </systemUsage></systemUsage>
  </broker>
</beans>
