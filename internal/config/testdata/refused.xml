<beans>
  <broker brokerName="a/b" dataDirectory="${nowhere}" brokerNmae="typo" useJmx="true">
    <persistenceAdapter>
      <replicatedLevelDB
        replicas="0"
        sync="quorum_dsk"
        bind="tcp://0.0.0.0"
        zkAddress="h1:99999"
        securityToken="geheim"
        zkPassword="${secret}"
        zkSessionTimeout="two seconds"
        indexCacheSize="1000"
        replica="5"
        peers="h1,h2"
        />
      <kahaDB/>
    </persistenceAdapter>
    <plugins>
      <simpleAuthenticationPlugin/>
      <myPlugin/>
      <loggingBrokerPlugin/>
    </plugins>
    <transportConnectors>
      <transportConnector name="stomp" uri="stomp://0.0.0.0:61613?maximumConnetions=5&amp;wireFormat.maxFrameSize=lots"/>
      <transportConnector name="stomps" uri="stomp+ssl://0.0.0.0:61614"/>
      <transportConnector name="what" uri="gopher://0.0.0.0:70"/>
      <transportConnector name="none" uri="61613"/>
    </transportConnectors>
    <systemUsage><systemUsage><memoryUsage><memoryUsage percentOfJvmHeap="170"/></memoryUsage></systemUsage></systemUsage>
    <persistanceAdapter/>
  </broker>
  <broker/>
</beans>
