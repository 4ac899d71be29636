package limits

var mqtt = []Limit{
	{Resource: "`CONNECT`", Scope: "packet", Source: "protocol/mqtt.maxConnectSize", Unit: Bytes,
		Beyond: "The connection is closed."},
	{Resource: "Topic filters", Scope: "`SUBSCRIBE` or `UNSUBSCRIBE`", Value: MQTTFilters,
		Beyond: "The connection is closed, in MQTT 5 with code 0x95."},
	{Resource: "Properties", Scope: "packet", Value: MQTTProperties,
		Beyond: "The connection is closed with code 0x95."},
	{Resource: "Topic aliases", Scope: "connection", Source: "protocol/mqtt.maxAliases",
		Beyond: "The connection is closed with code 0x94."},
	{Resource: "Delayed wills", Scope: "broker", Source: "broker/master.maxWills",
		Beyond: "A further will is published without its delay. The same applies if the wills take a fifth of the memory that other objects leave."},
	{Resource: "Wills that flow control has blocked", Scope: "broker", Source: "broker/master.maxWills",
		Beyond: "A `CONNECT` with a will waits for five seconds, and is then refused. The same applies if the wills take a fifth of the memory that other objects leave."},
	{Resource: "Subscriptions and QoS 2 exchanges, while the memory for objects is used up", Scope: "persistent session", Value: SessionRecords,
		Beyond: "A `PUBLISH` with QoS 2 is refused."},
	{Resource: "QoS 2 exchanges and empty sessions of disconnected clients", Scope: "broker", Source: "protocol/mqtt.maxOfflineNotes",
		Beyond: "The state of the clients that have been disconnected longest is discarded. Each entry counts once more for each 256 bytes of the client id."},
	{Resource: "Retained messages not yet written", Scope: "connection", Source: "protocol/mqtt.maxRetainedBytes", Unit: Bytes,
		Beyond: "Further retained messages wait in the store."},
	{Resource: "Acknowledgements not yet written", Scope: "connection", Source: "protocol/mqtt.maxAnswers",
		Beyond: "The node stops reading from the connection."},
}
