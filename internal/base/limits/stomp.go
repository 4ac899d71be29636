package limits

var stomp = []Limit{
	{Resource: "Frame before the login", Scope: "frame", Source: "codec/stomp.Login.Frame", Unit: Bytes,
		Beyond: "`ERROR`, and the connection is closed."},
	{Resource: "Headers", Scope: "frame", Source: "codec/stomp.Default.Headers",
		Beyond: "`ERROR`, and the connection is closed."},
	{Resource: "Header line", Scope: "line", Source: "codec/stomp.Default.Line", Unit: Bytes,
		Beyond: "`ERROR`, and the connection is closed."},
	{Resource: "All header lines", Scope: "frame", Source: "codec/stomp.Default.Head", Unit: Bytes,
		Beyond: "`ERROR`, and the connection is closed."},
	{Resource: "Open transactions", Scope: "connection", Source: "protocol/stomp.maxTransactions",
		Beyond: "`ERROR`."},
	{Resource: "Receipts not yet written", Scope: "connection", Source: "protocol/stomp.maxPendingReplies",
		Beyond: "The node stops reading from the connection."},
}
