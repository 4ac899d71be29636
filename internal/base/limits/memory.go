package limits

// BaseMemory is the default of broker.memory.
const BaseMemory = 320 << 20

// A Share is the part of broker.memory that one use may take.
type Share struct {
	Use   string
	Base  int64 // bytes on a node with BaseMemory
	scale scale
	Key   string // the configuration key that overrides the share, if any
}

// A scale has the directions in which a share follows broker.memory in proportion.
type scale uint8

const (
	fixed   scale = 0
	shrinks scale = 1 // below BaseMemory
	grows   scale = 2 // above BaseMemory
)

// The memory table.
var (
	MessageMemory    = Share{"pending messages", 64 << 20, shrinks, "usage.memory"}
	InFlightMemory   = Share{"sends that await their confirmation", 32 << 20, shrinks, ""}
	LogMemory        = Share{"recent log entries", 40 << 20, shrinks, ""}
	LogReadMemory    = Share{"older log entries being read", 8 << 20, shrinks, ""}
	GenerationMemory = Share{"changes not yet written to the index", 40 << 20, shrinks, ""}
	MemTableMemory   = Share{"write buffers of the index", 32 << 20, shrinks, ""}
	BlockMemory      = Share{"block cache of the index", 16 << 20, shrinks, "store.cacheSize"}
	SpillMemory      = Share{"write buffers for non-persistent messages", 16 << 20, shrinks, ""}
	TraceMemory      = Share{"message traces", 8 << 20, shrinks, "usage.traceLimit"}

	ChartMemory      = Share{"history of queues for the console", 23 << 20, shrinks, ""}
	PermissionMemory = Share{"cached permissions", 4 << 20, fixed, ""}
	AppendMemory     = Share{"unsent log entries, for each other node", 64 << 20, shrinks, ""}
	BulkMemory       = Share{"unsent repairs and statistics, for each other node", 16 << 20, fixed, ""}

	TransactionMemory = Share{"one transaction", 128 << 20, shrinks, "usage.transactionLimit"}
	HandoverMemory    = Share{"non-persistent messages in a planned transfer", 64 << 20, shrinks, "usage.handoverLimit"}

	// The store accepts no body above the Base of OneMessage; see LargestFrame.
	OneMessage = Share{"one message from a client", 100 << 20, shrinks | grows, ""}

	// Every node must be able to inflate and recode the largest text; see Conversion.
	ConversionMemory = Share{"conversion of one large message", 208 << 20, grows, ""}

	// The consumers of a message share its body, but each connection encodes the rest.
	HeaderMemory = Share{"headers and properties of one message, for each consumer", 1 << 20, grows, ""}
)

// HeaderGrowth is the factor by which escaping can lengthen the properties of a message for a consumer.
const HeaderGrowth = 2

// Buffers are the shares that traffic alone can fill, all at once. They add up to broker.memory at
// most. A full buffer delays work or moves it to disk, but refuses nothing.
var Buffers = []Share{
	MessageMemory, InFlightMemory, LogMemory, LogReadMemory,
	GenerationMemory, MemTableMemory, BlockMemory, SpillMemory, TraceMemory,
}

// Reserves are the shares of the node's own work, which clients cannot enlarge. They are rarely full.
var Reserves = []Share{ChartMemory, PermissionMemory, AppendMemory, BulkMemory}

// Sizes are the shares that limit one piece of work. Nothing is set aside for them.
var Sizes = []Share{TransactionMemory, HandoverMemory, ConversionMemory, HeaderMemory}

// Of returns the share in bytes for a node with the given broker.memory. 0 means BaseMemory. The
// result is a whole number of MiB, and at least one.
func (s Share) Of(memory int64) int64 {
	if memory <= 0 || memory >= BaseMemory && s.scale&grows == 0 || memory < BaseMemory && s.scale&shrinks == 0 {
		return s.Base
	}
	return max(proportion(s.Base>>20, memory), 1) << 20
}

// DefaultMemory returns the default of broker.memory for a process that may use granted bytes. The rest is for the program,
// the kernel's buffers, and the peaks that the collector has not freed yet. These do not shrink with the limit, so a small
// limit keeps a half for them, and a large one a third.
func DefaultMemory(granted int64) int64 {
	const reserve = 256 << 20
	return min(max(granted-reserve, granted/2), granted/3*2)
}

// ClientMemory returns the size of the budget for whatever grows with the clients of a node. granted is the limit of its
// container or service, or 0. The budget and the Buffers must then leave a third of that limit to the program and the collector.
func ClientMemory(memory, granted int64) int64 {
	if granted <= 0 {
		return memory
	}
	fits := granted / 3 * 2
	for _, s := range Buffers {
		fits -= s.Of(memory)
	}
	return min(memory, max(fits, granted/4))
}

// LargestFrame returns the size in bytes above which a node refuses a message. granted is the limit of its container or
// service, or 0. Large messages are received, logged, read and delivered at the same time, and some of these steps copy them.
func LargestFrame(memory, granted int64) int64 {
	const copies, otherUses = 6, 424 << 20 // measured by TestContainer in test/limits
	if granted <= 0 {
		return OneMessage.Of(memory)
	}
	fits := max((granted-otherUses)/copies, granted/32, 1<<20)
	return min(OneMessage.Of(memory), fits&^(1<<20-1))
}

// Conversion returns the bytes that converting one message may take, on a node that accepts messages of largest bytes.
func Conversion(memory, largest int64) int64 {
	if largest < OneMessage.Base {
		return ConversionMemory.Base - 2*(OneMessage.Base-largest)
	}
	return ConversionMemory.Of(memory)
}

// GenerationLog returns the default of store.generationSize. With that size, the bodies of a
// generation are still in LogMemory when the store writes them.
func GenerationLog(memory int64) int64 { return (LogMemory.Of(memory) * 6 / 5) &^ (1<<20 - 1) }

// proportion converts a figure for BaseMemory to one for the given memory.
func proportion(n, memory int64) int64 { return n * (min(memory, 1<<50) >> 20) / (BaseMemory >> 20) }

// The memory of one object without its names and selectors, in bytes. The figures come from heap
// profiles of `make suite NAME=limits`.
const (
	ConnectionBytes = 16 << 10
	RelayedBytes    = 4 << 10 // the master's part of a connection whose socket an edge holds
	QueueBytes      = 2176
	TopicBytes      = 640
	DurableBytes    = 1600
	ConsumerBytes   = 2688 // includes the state machine of its queue, or of its pending topic messages
	MachineBytes    = 1408 // the state machine of a queue that has non-persistent messages and no consumer
	ProducerBytes   = 896  // an AMQP link, which takes the most
	MatchBytes      = 640  // per queue that a wildcard matches, or per TopicsPerMatch matched topics
	RetainedBytes   = 160
)

// ExtraMemory returns the bytes that the budget of ClientMemory needs in addition, so that clients can reach the quotas and
// the size of a transaction that are configured above their proportion of memory.
func (q *Quotas) ExtraMemory(memory, transaction int64) int64 {
	const names = 512 // bytes for the names of one object
	var objects int64
	for _, l := range []struct {
		configured      int
		standard, bytes int64
	}{
		{q.Destinations, Destinations, QueueBytes},
		{q.Durables, Durables, DurableBytes + TopicBytes},
		{q.Consumers, Consumers, ConsumerBytes + TopicBytes},
		{q.Producers, Producers, ProducerBytes},
		{q.WildcardMatches, WildcardMatches, MatchBytes},
	} {
		objects += max(int64(l.configured)-proportion(l.standard, memory), 0) * (l.bytes + names)
	}
	transaction = max(transaction-TransactionMemory.Of(memory), 0)
	// Objects may take three quarters of the budget, and the deliveries that a transaction acknowledges about three sevenths.
	return min(objects, 1<<48)*4/3 + min(transaction, 1<<48)*7/3
}

// BufferGrowth is the largest factor by which NextBuffer enlarges a buffer.
const BufferGrowth = 4

// NextBuffer returns the next size of a full buffer of have bytes, for a frame that has announced total
// bytes. A buffer grows as the bytes arrive, so that an announcement alone takes no memory. The sizes
// are fractions of total, so the last step never copies nearly everything for a few more bytes.
func NextBuffer(have, total int) int {
	growth := BufferGrowth // fewer copies of small frames, and less garbage from the largest
	if have >= 1<<20 && have < 32<<20 {
		growth = 2
	}
	for total > growth*have {
		total = (total + growth - 1) / growth
	}
	return total
}
