package limits

var http = []Limit{
	{Resource: "Request headers", Scope: "request", Source: "console/web.*.MaxHeaderBytes", Unit: Bytes,
		Beyond: "Status 431."},
	{Resource: "Body for `/api/message`", Scope: "request", Source: "console/web.longestBody", Unit: Bytes,
		Beyond: "The request is refused."},
	{Resource: "Client ids of `/api/message`", Scope: "node", Source: "console/web.mostReaders",
		Beyond: "A request with another client id is refused."},
	{Resource: "Body for `/api/v1`", Scope: "request", Source: "console/api.mostBody", Unit: Bytes,
		Beyond: "The request is refused."},
	{Resource: "Body for Jolokia", Scope: "request", Source: "console/jolokia.mostBody", Unit: Bytes,
		Beyond: "The request is refused."},
	{Resource: "Jolokia requests in a bulk request", Scope: "request", Source: "console/jolokia.mostBulk",
		Beyond: "The request is refused."},
	{Resource: "Messages returned by Jolokia's `browse`", Scope: "request", Source: "console/jolokia.mostRows",
		Beyond: "The result is truncated."},
	{Resource: "Messages that `browse` tests with a selector", Scope: "request", Source: "console/jolokia.mostLooked",
		Beyond: "The result is truncated."},
	{Resource: "Cached logins", Scope: "node", Source: "console/web.mostKnown",
		Beyond: "The cache is emptied."},
}
