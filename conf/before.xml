<?xml version="1.0" encoding="UTF-8"?>
<!--
  Runs the former ActiveMQ of this installation on port 61626, so that "quorate migrate" can move the messages back
  (docs/importing.md). brokerName, schedulerSupport and <persistenceAdapter> must match activemq.xml; these are
  ActiveMQ's defaults. To move scheduled messages, set schedulerSupport="true" in both files.
  Never use <replicatedLevelDB> with Quorate's zkPath here: the cluster would elect no master.
-->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
       xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
                           http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>

  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="localhost" dataDirectory="${activemq.data}" schedulerSupport="false">
    <!--
      REQUIRED: copy <destinationInterceptors> and <destinationPolicy> from activemq.xml to here, with any <plugins> and
      broker attributes that route messages. A scheduled message that becomes due without those rules misses its recipients.
    -->
    <persistenceAdapter>
      <kahaDB directory="${activemq.data}/kahadb"/>
    </persistenceAdapter>
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:61626"/>
    </transportConnectors>
  </broker>
</beans>
