package limits

var openWire = []Limit{
	{Resource: "Frame before the login", Scope: "frame", Source: "codec/openwire.Login.Frame", Unit: Bytes,
		Beyond: "The connection is closed."},
	{Resource: "Decoded objects", Scope: "frame", Source: "codec/openwire.Default.Objects",
		Beyond: "The connection is closed."},
	{Resource: "Nesting of objects", Scope: "frame", Source: "codec/openwire.maxDepth",
		Beyond: "The frame is refused."},
	{Resource: "Compressed body after inflation", Scope: "message", Key: "messaging.maxInflatedDataSize", Unit: Bytes,
		Beyond: "Other protocols and the console get the compressed body as bytes. OpenWire consumers are not affected."},
	{Resource: "Open transactions", Scope: "session", Source: "protocol/openwire.maxTransactions",
		Beyond: "The transaction is refused."},
	{Resource: "Ids and destinations in the marshalling cache", Scope: "connection", Source: "codec/openwire.maxCacheText", Unit: Bytes,
		Beyond: "The connection is closed when it refers to a further entry. `wireFormat.cacheEnabled=false` avoids the limit."},
	{Resource: "Responses not yet written", Scope: "connection", Source: "protocol/openwire.maxPendingResponses",
		Beyond: "The node stops reading from the connection."},
}
