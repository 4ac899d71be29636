package limits

var mqtt = []Limit{
	{Resource: "`CONNECT`", Scope: "packet", Source: "mqtt.maxLogin", Unit: Bytes,
		Beyond: "The connection is closed."},
	{Resource: "Topic filters", Scope: "`SUBSCRIBE` or `UNSUBSCRIBE`", Value: MQTTFilters,
		Beyond: "The connection is closed, in MQTT 5 with code 0x95."},
	{Resource: "Properties", Scope: "packet", Value: MQTTProperties,
		Beyond: "The connection is closed with code 0x95."},
	{Resource: "Topic aliases", Scope: "connection", Source: "mqtt.mostAliases",
		Beyond: "The connection is closed with code 0x94."},
	{Resource: "Delayed wills", Scope: "connector", Source: "mqtt.maxDelayed",
		Beyond: "A further will is published without its delay."},
	{Resource: "QoS 2 exchanges and empty sessions of disconnected clients", Scope: "broker", Source: "mqtt.maxLeft",
		Beyond: "Further ones are not remembered."},
	{Resource: "Retained messages not yet written", Scope: "connection", Source: "mqtt.maxIntroduced", Unit: Bytes,
		Beyond: "Further retained messages wait in the store."},
	{Resource: "Acknowledgements not yet written", Scope: "connection", Source: "mqtt.maxAnswers",
		Beyond: "The node stops reading from the connection."},
}
