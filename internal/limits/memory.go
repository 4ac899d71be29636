package limits

// ObjectBytes is the total memory for destinations, subscriptions, producers, persistent sessions
// and the index of retained messages on a node with BaseMemory. It is enough for any one kind of
// object to reach its own limit, but not for all kinds at once.
const ObjectBytes = BaseMemory * 3 / 4

// ReserveDivisor defines a reserve of ObjectBytes/ReserveDivisor that is always available to
// producers and consumers that use a single destination. Stored objects outlive the clients that
// created them, so without the reserve they could use up ObjectBytes and prevent all clients from
// receiving stored messages.
const ReserveDivisor = 16

// The memory of one object without its names and selectors, in bytes. The figures come from heap
// profiles of `make test-limits`.
const (
	QueueBytes         = 2176
	TopicBytes         = 640
	DurableBytes       = 1600
	ConsumerBytes      = 1024
	TopicConsumerBytes = 2304 // includes the queue of its pending messages
	ProducerBytes      = 448
	MatchBytes         = 320 // per queue that a wildcard matches, or per TopicsPerMatch matched topics
	RetainedBytes      = 160
)

// objectBytes returns the default of Quotas.ObjectBytes. For each limit that is configured above
// its default, objectBytes adds the memory of the additional objects, so that the configured limit
// can be reached.
func (q *Quotas) objectBytes(scaled func(int64) int) int64 {
	sum := int64(scaled(ObjectBytes>>20)) << 20
	for _, l := range []struct {
		configured      int
		standard, bytes int64
	}{
		{q.Destinations, Destinations, QueueBytes},
		{q.Durables, Durables, DurableBytes + TopicBytes},
		{q.Consumers, Consumers, TopicConsumerBytes + TopicBytes},
		{q.Producers, Producers, ProducerBytes},
		{q.WildcardMatches, WildcardMatches, MatchBytes},
	} {
		const names = 512 // bytes for the names of one object
		sum += int64(max(l.configured-scaled(l.standard), 0)) * (l.bytes + names)
	}
	return sum
}

// NextBuffer returns the next size of a full buffer of have bytes, for a frame that has announced total
// bytes. A buffer grows as the bytes arrive, so that an announcement alone takes no memory.
func NextBuffer(have, total int) int {
	if have < 1<<20 || have >= 32<<20 { // fewer copies of small frames, and less garbage from the largest
		return min(total, 4*have)
	}
	return min(total, 2*have)
}
