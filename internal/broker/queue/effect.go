package queue

// Limits configures a machine: the size of its window, the redelivery policy, the conditions for
// dispatch and the number of messages that may wait.
type Limits struct {
	// Oversized reports whether a message alone exceeds the byte limit of Trim. Such a message is dropped
	// instead of older ones. The Value of the entry may be nil. A nil function means no such limit.
	Oversized func(*Entry) bool

	// ReadAhead returns the machine's current part, in bytes, of the memory for messages that are read before a consumer
	// can receive them. A nil function means that only Bytes and Pending apply.
	ReadAhead func() int

	Messages int  // maximum ready messages in memory; islands have a separate limit of the same size
	Bytes    int  // maximum bytes of stored messages in memory
	Pending  int  // maximum bytes of volatile messages in memory; further messages are spilled
	OnDemand bool // memory is low: a message beyond the limits stays in memory only if a consumer can receive it at once
	Aside    int  // maximum messages that are parked or delayed; 0 means 20,000
	Groups   int  // number of groups above which idle groups lose their owner; 0 means 1,024

	MaxRedeliveries     int     // a message is dead-lettered when its failed deliveries exceed this number; negative means never
	RedeliveryDelay     int64   // milliseconds before the first redelivery of a failed message
	NextRedeliveryDelay int64   // delay of later redeliveries if there is no backoff; 0 means RedeliveryDelay
	RedeliveryBackOff   float64 // multiplier of the delay for each failed delivery; 1 or less means no backoff
	MaxRedeliveryDelay  int64   // milliseconds; 0 means no limit
	StrictOrder         bool    // a delayed message blocks all others, and each consumer's prefetch is filled before the next is served

	ConsumersBeforeDispatch int   // dispatch starts when this many consumers are present
	TimeBeforeDispatch      int64 // dispatch starts at the latest this many milliseconds after the first consumer arrived; 0 means no timeout

	// The following fields apply to a topic subscription, which is a queue of volatile messages
	// with one consumer.
	MaxWaiting int                 // maximum messages waiting for credit; negative means no limit
	MaxSpared  func() int          // bounds the further messages for which the consumer has credit; nil means none
	Polled     int                 // counts as further credit, for a consumer that polls instead of prefetching
	Evict      Eviction            // selects the messages to discard above MaxWaiting
	Rank       func(value any) int // for EvictLowest: the lowest rank is discarded first
	Key        func(value any) any // for EvictUnique: returns a comparable key, or nil for none

	ExpirePage int // messages outside the window that one step of the expiry sweep examines; 0 disables the sweep
}

const (
	defaultAside  = 20000
	defaultGroups = 1024
)

func (l *Limits) aside() int {
	if l.Aside > 0 {
		return l.Aside
	}
	return defaultAside
}

func (l *Limits) groups() int {
	if l.Groups > 0 {
		return l.Groups
	}
	return defaultGroups
}

// An Eviction selects the messages that a subscription discards when too many are pending.
type Eviction uint8

// Eviction strategies.
const (
	EvictOldest Eviction = iota
	EvictLowest          // the oldest message of the lowest Rank
	EvictUnique          // every message that has a newer message with the same Key; if there is no such message, the oldest message
)

// An Action is the kind of an Effect.
type Action uint8

// Values of Action.
const (
	Deliver    Action = iota // send Entry to Consumer
	Load                     // execute Query, then call Loaded or LoadFailed
	Spill                    // write the volatile Entry to the spill; the machine forgets it
	DeadLetter               // move or drop the Held Entry because of Cause, then call Settle; Consumer has caused that, or is nil
	Count                    // record the Count of the stored Entry
	Purged                   // the volatile Entry was returned after a purge and has been dropped
	Discard                  // the volatile Entry is the N-th that this machine has discarded; the caller drops its Value
	Delay                    // record the Attempts of the stored Entry, and that it is delayed by N milliseconds
	Erase                    // the offloaded Entry has left the queue; delete its copy on disk
	Unreadable               // the offloaded Entry could not be read back and has been dropped
	Disowned                 // the Resumable Consumer has lost the group Entry.Group, other than by its closing message
	Started                  // the queue of the Resumable Consumer no longer waits for ConsumersBeforeDispatch or TimeBeforeDispatch
	Mark                     // log Machine.Marks(N) after the earlier marks, then call MarksLogged or MarksFailed
	AskTrial                 // Consumer waits for a trial of the suspect Entry; call Admit or Exempt, at the earliest after N milliseconds
	BeginTrial               // the next effect delivers the suspect Entry to the admitted Consumer
)

// A Cause is the reason why a message is dead-lettered.
type Cause uint8

// Values of Cause.
const (
	Expired    Cause = iota + 1
	Exhausted        // exceeded MaxRedeliveries
	Rejected         // rejected by its consumer
	Overflow         // the queue was full
	AfterPurge       // see Machine.PurgeStored
)

// String returns the name of the cause in lower case.
func (c Cause) String() string {
	return [...]string{"", "expired", "exhausted", "rejected", "overflow", "purged"}[c]
}

// An Effect is an action that a Machine asks its caller to perform. Effects must be performed in
// order.
type Effect struct {
	Action   Action
	Cause    Cause
	Entry    *Entry
	Consumer *Consumer
	Query    *Query
	N        int
}
