<broker brokerName="main" dataDirectory="$dir/follower">
  <persistenceAdapter>
    <replicatedLevelDB replicas="1" peers="127.0.0.1:$port4" self="127.0.0.1:$port4" follow="http://$mainconsole" followPassword="{store.followPassword}"/>
  </persistenceAdapter>
  <transportConnectors>
    <transportConnector name="test" uri="tcp://127.0.0.1:0"/>
  </transportConnectors>
</broker>
