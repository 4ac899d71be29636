<beans>
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer">
    <property name="locations" value="file:$dir/credentials.properties"/>
  </bean>
  <bean id="database" class="org.example.DataSource">
    <property name="password" value="{bean.property}"/>
  </bean>
  <broker brokerName="main" dataDirectory="$dir/main">
    <persistenceAdapter>
      <replicatedLevelDB replicas="1" peers="127.0.0.1:$port1" self="127.0.0.1:$port1" securityToken="{store.securityToken}"/>
    </persistenceAdapter>
    <plugins>
      <jaasAuthenticationPlugin configuration="clients"/>
    </plugins>
    <sslContext>
      <sslContext keyStore="$dir/broker.jks" keyStorePassword="{ssl.keyStorePassword}" keyStoreKeyPassword="{ssl.keyStoreKeyPassword}"
        trustStore="$dir/trust.p12" trustStorePassword="{ssl.trustStorePassword}"/>
    </sslContext>
    <transportConnectors>
      <transportConnector name="test" uri="auto://127.0.0.1:$port2?maximumConnections=100&amp;passcode={connector.password}&amp;other={connector.unknown}"/>
      <transportConnector name="secure" uri="ssl://127.0.0.1:0?transport.privateKey={connector.privateKey}"/>
    </transportConnectors>
    <networkConnectors>
      <networkConnector name="up" uri="static:(tcp://127.0.0.1:$port3?jms.password={address.password}&amp;other={address.unknown})?apiKey={network.option}"
        userName="ann" password="${bridge.password}" remoteUserName="far" remotePassword="{user.password}"/>
      <networkConnector name="refused" uri="masterslave:(tcp://127.0.0.1:$port3,tcp://$closing?password={masterslave.password})"
        userName="ann" password="${fromJava}" remoteUserName="far" remotePassword="{network.remotePassword}"/>
      <networkConnector name="down" uri="static:(failover:(ssl://$closing?socket.keyStorePassword={failover.address})?nested.password={failover.option})"
        userName="ann" password="{network.password}"/>
    </networkConnectors>
  </broker>
  <import resource="jetty.xml"/>
</beans>
