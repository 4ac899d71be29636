<broker brokerName="west">
  <networkConnectors>
    <networkConnector name="east" duplex="true" networkTTL="3" messageTTL="2" userName="net" password="s3cret"
                      uri="masterslave:(tcp://east1:61616, tcp://east2:61616)" dynamicOnly="true" prefetchSize="50" alwaysSyncSend="true" useCompression="true">
      <excludedDestinations><queue physicalName="local.>"/><tempQueue physicalName="x"/></excludedDestinations>
      <dynamicallyIncludedDestinations><queue physicalName="orders.>"/><topic physicalName="prices.*"/></dynamicallyIncludedDestinations>
      <staticallyIncludedDestinations><queue physicalName="always"/></staticallyIncludedDestinations>
    </networkConnector>
    <networkConnector uri="multicast://default"/>
    <networkConnector uri="static:(tcp://north)?initialReconnectDelay=500&amp;maxReconnectDelay=5000&amp;randomize=false&amp;initialReconectDelay=1" durableDestination="x"/>
    <networkConnector uri="static:(failover:(tcp://a:1,tcp://b:2)?randomize=false,ssl://c?socket.verifyHostName=false&amp;wireFormat.maxInactivityDuration=0)"/>
    <networkConnector name="off" autoStart="false" uri="static:(tcp://south)"/>
    <ldapNetworkConnector uri="ldap://x"/>
  </networkConnectors>
</broker>
