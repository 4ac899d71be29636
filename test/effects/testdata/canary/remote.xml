<broker brokerName="remote" dataDirectory="$dir/remote">
  <plugins>
    <simpleAuthenticationPlugin>
      <users>
        <authenticationUser username="far" password="{user.password}" groups="all"/>
      </users>
    </simpleAuthenticationPlugin>
  </plugins>
  <transportConnectors>
    <transportConnector name="test" uri="tcp://127.0.0.1:$port3"/>
  </transportConnectors>
</broker>
