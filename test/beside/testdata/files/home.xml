<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <!-- differs: `~`, `$HOME` or a Windows path in a path setting -->
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false">
    <persistenceAdapter><kahaDB directory="~/kahadb"/></persistenceAdapter>
  </broker>
</beans>
