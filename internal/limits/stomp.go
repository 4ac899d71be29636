package limits

var stomp = []Limit{
	{Resource: "Frame before the login", Scope: "frame", Source: "stomp/frame.Login.Frame", Unit: Bytes,
		Beyond: "`ERROR`, and the connection is closed."},
	{Resource: "Headers", Scope: "frame", Source: "stomp/frame.Default.Headers",
		Beyond: "`ERROR`, and the connection is closed."},
	{Resource: "Header line", Scope: "line", Source: "stomp/frame.Default.Line", Unit: Bytes,
		Beyond: "`ERROR`, and the connection is closed."},
	{Resource: "All header lines", Scope: "frame", Source: "stomp/frame.Default.Head", Unit: Bytes,
		Beyond: "`ERROR`, and the connection is closed."},
	{Resource: "Open transactions", Scope: "connection", Source: "stomp.maxTransactions",
		Beyond: "`ERROR`."},
	{Resource: "Receipts not yet written", Scope: "connection", Source: "stomp.maxPendingReplies",
		Beyond: "The node stops reading from the connection."},
}
