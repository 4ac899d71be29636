package console

// A Balance accounts for the messages of a queue, topic or durable subscription since the
// node became master: Enqueued = Pending + the sum of Exits. The values are not read at one
// instant, so the equation is exact only while no message moves.
type Balance struct {
	Enqueued  uint64 `json:"enqueued"`  // includes Recovered
	Recovered uint64 `json:"recovered"` // messages that were pending when the node became master
	Pending   uint64 `json:"pending"`
	ReasonCounts
	Unaccounted int64 `json:"unaccounted"` // Enqueued - Pending - the sum of Exits
}

// ReasonCounts holds message counts, keyed by the name of the reason why the messages left or were
// not enqueued. A reason that has not occurred is omitted.
type ReasonCounts struct {
	Exits       map[string]uint64 `json:"exits"`       // messages that left the destination
	NotEnqueued map[string]uint64 `json:"notEnqueued"` // messages that were confirmed to the producer but not enqueued
}
