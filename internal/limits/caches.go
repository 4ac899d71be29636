package limits

var caches = []Limit{
	{Resource: "Authorization entries by destination", Scope: "node", Value: PermissionCache, Unit: Bytes,
		Beyond: "The cache is emptied."},
	{Resource: "Cached routes, counted by their targets", Scope: "broker", Source: "broker.maxRoutes",
		Beyond: "The cache is emptied."},
	{Resource: "Cached selectors of a virtual topic's queue", Scope: "queue", Source: "broker.maxQueueSelectors",
		Beyond: "The queue receives every message of its virtual topic."},
	{Resource: "Cached selectors, compiled", Scope: "broker", Source: "broker.maxSelectorBytes", Unit: Bytes,
		Beyond: "The queue receives every message of its virtual topic."},
	{Resource: "Producers known to duplicate detection", Scope: "cluster", Source: "node.minTrackedProducers",
		Beyond: "The oldest producer is evicted."},
	{Resource: "Message identifiers known to duplicate detection", Scope: "cluster", Source: "node.minTrackedMessageIDs",
		Beyond: "The oldest identifier is evicted."},
	{Resource: "Addresses with failed logins", Scope: "node", Source: "access.maxSources",
		Beyond: "A tenth of the addresses is evicted."},
	{Resource: "Keys of a token issuer", Scope: "issuer", Source: "internal/oauth.maxKeys",
		Beyond: "The key set is refused, and the cached keys stay in use."},
	{Resource: "Response of a token issuer", Scope: "request", Source: "internal/oauth.maxDocument", Unit: Bytes,
		Beyond: "The response is refused, and the cached keys stay in use."},
	{Resource: "History for `quorate message trace`", Scope: "broker", Key: "usage.traceLimit",
		Beyond: "The oldest events are overwritten."},
	{Resource: "Messages that `quorate message trace` shows for a W3C trace id", Scope: "request", Source: "broker.maxTraceContexts",
		Beyond: "The events of later messages are omitted."},
}

var logs = []Limit{
	{Resource: "Message", Scope: "line", Value: LogMessage, Unit: Bytes,
		Beyond: "The middle is replaced by `[N bytes omitted]`."},
	{Resource: "Value of an attribute", Scope: "attribute", Value: LogValue, Unit: Bytes,
		Beyond: "The middle is replaced by `[N bytes omitted]`."},
	{Resource: "Lines in a burst", Scope: "kind of line", Value: LogBurst,
		Beyond: "The interval in the next row applies."},
	{Resource: "Shortest interval after a burst", Scope: "kind of line", Value: int64(LogLineEvery), Unit: Duration,
		Beyond: "Lines are [suppressed and counted](#log-output)."},
	{Resource: "Audit log", Scope: "file", Key: "log.auditSize",
		Beyond: "The file is rotated."},
}
