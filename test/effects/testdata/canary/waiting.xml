<broker brokerName="waiting" dataDirectory="$dir/waiting">
  <persistenceAdapter>
    <replicatedLevelDB zkAddress="zk://$closing?password={zkAddress.option}" zkPassword="{store.zkPassword}" hostname="127.0.0.1"
      bind="tcp://127.0.0.1:0?password={bind.option}"/>
  </persistenceAdapter>
  <plugins>
    <simpleAuthenticationPlugin anonymousAccessAllowed="true"/>
    <authorizationPlugin>
      <map>
        <cachedLDAPAuthorizationMap connectionURL="ldap://$closing" connectionUsername="cn=root,dc=x" connectionPassword="{directory.connectionPassword}"/>
      </map>
    </authorizationPlugin>
  </plugins>
  <transportConnectors>
    <transportConnector name="test" uri="tcp://127.0.0.1:0"/>
  </transportConnectors>
</broker>
