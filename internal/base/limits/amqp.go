package limits

var amqp = []Limit{
	{Resource: "Frame before the login", Scope: "frame", Source: "protocol/amqp.maxLoginFrame", Unit: Bytes,
		Beyond: "The connection is closed."},
	{Resource: "Decoded values", Scope: "frame or message", Source: "codec/amqp.maxValues",
		Beyond: "A frame gets `amqp:decode-error`. In a message, selectors and other protocols do not see the value, and a body is passed on as bytes."},
	{Resource: "Nesting of values", Scope: "frame", Source: "codec/amqp.maxDepth",
		Beyond: "`amqp:decode-error`."},
	{Resource: "Sessions", Scope: "connection", Source: "protocol/amqp.maxSessions",
		Beyond: "The client learns the limit as `channel-max`. A session beyond it closes the connection."},
	{Resource: "Links", Scope: "session", Source: "protocol/amqp.maxLinks",
		Beyond: "The session ends with `amqp:resource-limit-exceeded`."},
	{Resource: "Open transactions", Scope: "connection", Source: "protocol/amqp.maxTransactions",
		Beyond: "The declaration is rejected with `amqp:resource-limit-exceeded`."},
	{Resource: "Unsettled deliveries", Scope: "session", Source: "protocol/amqp.withDefaults.Unsettled",
		Beyond: "Dispatch pauses for each link of the session that has 1/250 of the limit."},
	{Resource: "Frames not yet written", Scope: "connection", Source: "protocol/amqp.maxQueuedFrames",
		Beyond: "The node stops reading from the connection."},
}
