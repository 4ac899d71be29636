<?xml version="1.0" encoding="UTF-8"?>
<!-- Both brokers run with this file. -->
<beans xmlns="http://www.springframework.org/schema/beans"
  xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="beside" dataDirectory="${data}" useJmx="false" schedulerSupport="true">
    <destinationPolicy><policyMap><policyEntries>
      <policyEntry queue="small" memoryLimit="20kb"/>
      <policyEntry topic="dead.&gt;"><deadLetterStrategy><individualDeadLetterStrategy processNonPersistent="true" enableAudit="false"/></deadLetterStrategy></policyEntry>
      <policyEntry topic="VirtualTopic.replayed" alwaysRetroactive="true"><subscriptionRecoveryPolicy><fixedCountSubscriptionRecoveryPolicy maximumSize="100"/></subscriptionRecoveryPolicy></policyEntry>
      <policyEntry topic="ActiveMQ.Advisory.&gt;" alwaysRetroactive="true"><subscriptionRecoveryPolicy><fixedCountSubscriptionRecoveryPolicy maximumSize="100"/></subscriptionRecoveryPolicy></policyEntry>
    </policyEntries></policyMap></destinationPolicy>
    <destinationInterceptors>
      <virtualDestinationInterceptor>
        <virtualDestinations>
          <virtualTopic name="VirtualTopic.&gt;"/>
          <virtualTopic name="Orders.&gt;" prefix="Team.*."/>
          <virtualTopic name="Selected.&gt;" prefix="Aware.*." selectorAware="true"/>
          <compositeTopic name="news" forwardOnly="false"><forwardTo><queue physicalName="news.archive"/></forwardTo></compositeTopic>
          <compositeQueue name="routed.in"><forwardTo><topic physicalName="routed.out"/></forwardTo></compositeQueue>
          <compositeQueue name="work" forwardOnly="false">
            <forwardTo><queue physicalName="audit"/><filteredDestination selector="n = '7'" queue="xseven"/></forwardTo>
          </compositeQueue>
        </virtualDestinations>
      </virtualDestinationInterceptor>
    </destinationInterceptors>
    <persistenceAdapter><kahaDB directory="${data}/kahadb"/></persistenceAdapter>
    <plugins><virtualSelectorCacheBrokerPlugin persistFile="${data}/selectors" singleSelectorPerDestination="true"/></plugins>
    <systemUsage><systemUsage><memoryUsage><memoryUsage limit="64mb"/></memoryUsage></systemUsage></systemUsage>
    <transportConnectors>
      <transportConnector name="stomp" uri="stomp://127.0.0.1:${stomp}"/>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:${openwire}"/>
      <transportConnector name="amqp" uri="amqp://127.0.0.1:${amqp}"/>
      <transportConnector name="mqtt" uri="mqtt://127.0.0.1:${mqtt}"/>
    </transportConnectors>
  </broker>
</beans>
