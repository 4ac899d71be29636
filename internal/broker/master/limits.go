package master

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// Limits are the broker's resource limits. A zero field selects its default. The defaults for memory
// are lower with the Budget of a small node.
type Limits struct {
	InFlight    int64         // bytes that are proposed and not yet applied, for all connections; default 32 MiB
	Memory      int64         // bytes of messages in memory; default 64 MiB. It never blocks a persistent send
	Store       int64         // bytes of the persistent store on disk; default unlimited
	Temp        int64         // bytes of spilled non-persistent messages on disk; default unlimited
	SendTimeout time.Duration // how long a limit may block a sender; default: see sendTimeout; negative: fail at once
	Transaction int64         // bytes of one transaction; default 128 MiB
	MessageSize int           // bytes of one message's body; default Budget.LargestMessage

	InflatedSize int // bytes of a compressed body after inflation; default Budget.LargestMessage

	Handover  int64         // bytes of messages that a planned transfer passes on; default 64 MiB; negative: none
	Reconnect time.Duration // how long the detached objects of a client wait for it; default 60 s

	Quotas *limits.Quotas // limits on the objects that clients create
	Budget *budget.Budget // the memory for clients, which a master shares with the edge of its node

	NearLimit func() bool // default limits.NearLimit
}

func (l Limits) withDefaults() Limits {
	def := func(p *int64, v int64) {
		if *p == 0 {
			*p = v
		}
	}
	if l.Budget == nil {
		l.Budget = budget.New(limits.BaseMemory)
	}
	if l.NearLimit == nil {
		l.NearLimit = limits.NearLimit
	}
	def(&l.InFlight, l.Budget.Of(limits.InFlightMemory))
	def(&l.Memory, l.Budget.Of(limits.MessageMemory))
	def(&l.Store, math.MaxInt64)
	def(&l.Temp, math.MaxInt64)
	def(&l.Transaction, l.Budget.Of(limits.TransactionMemory))
	def(&l.Handover, l.Budget.Of(limits.HandoverMemory))
	if l.Reconnect <= 0 {
		l.Reconnect = time.Minute // after an outage of 30 s, the next attempt of a Java client can take another 30 s
	}
	if l.InflatedSize <= 0 {
		l.InflatedSize = int(l.Budget.LargestMessage())
	}
	if l.MessageSize == 0 {
		l.MessageSize = int(l.Budget.LargestMessage())
	}
	return l
}

// share returns the bytes of a share of this node's memory.
func (ms *master) share(s limits.Share) int64 { return ms.cfg.Limits.Budget.Of(s) }

// Budget returns the node's memory for its clients.
func (b *Broker) Budget() *budget.Budget { return b.cfg.Limits.Budget }

// A resource is a kind of object that clients create, and whose number is limited.
type resource uint8

const (
	resConnection resource = iota
	resDestination
	resDurable
	resConsumer
	resProducer
	resourceKinds
)

// A charge is the amount that one object counts toward the limits. The zero value counts nothing.
type charge struct {
	user   string // limits.UserKey; empty: no user's limit applies
	weight int32  // counts toward the broker's limit for this kind of resource
	bytes  int32  // counts toward the budget
	kind   resource

	endpoint bool // a producer, or a consumer of a single destination
}

// chargeFor returns the charge of an object from the bytes of the object itself, its names and its compiled selectors.
func chargeFor(kind resource, user string, object, name, selector int) charge {
	const copies = 2 // copies of a name in memory
	weight := 1 + name/limits.NameUnit + selector/limits.SelectorUnit
	return charge{user: user, weight: int32(weight), bytes: int32(object + copies*name + selector), kind: kind}
}

func destinationCharge(user string, d message.Destination) charge {
	if d.Kind.IsTopic() {
		return chargeFor(resDestination, user, limits.TopicBytes, len(d.Name), 0)
	}
	return chargeFor(resDestination, user, limits.QueueBytes, len(d.Name), 0)
}

// A resourceLimit is the limit of one kind of resource, with the noun and the configuration key for
// its error.
type resourceLimit struct {
	max       int // 0: no limit
	noun, key string
	user      *userLimit // nil: none
}

// A userLimit counts a resource for each user.
type userLimit struct {
	limits.PerUser
	noun, key string
	used      map[string]int
	consumers map[string]int // the part of used that ends when the user's clients disconnect
}

// resources counts the objects of clients and enforces limits.Quotas.
type resources struct {
	quotas limits.Quotas
	limit  [resourceKinds]resourceLimit

	// Stored objects outlive their clients, so the connections and endpoints that use them have accounts of their own.
	connections, endpoints, objects *sharedAccount

	// matches counts the destinations to which subscriptions with wildcards or commas are attached.
	// A topic counts as 1, and a queue as limits.TopicsPerMatch.
	matches atomic.Int64

	subscriptionNotes atomic.Int64 // see SubscriptionNote
	groupBytes        atomic.Int64 // memory of all message groups
	groupQueues       atomic.Int64 // queues that have message groups

	mu   sync.Mutex // also guards userLimit.used, and each charge after it was taken
	used [resourceKinds]int

	reserved map[*localConn]int // see ConnStoredSession.ReserveSubscriptions; guarded by mu
}

func (rs *resources) init(configured *limits.Quotas, m *termMemory) {
	rs.connections, rs.endpoints, rs.objects = m.open(budget.Objects, neededPart), m.open(budget.Objects, neededPart), m.open(budget.Objects, neededPart)
	if configured != nil {
		rs.quotas = *configured
	}
	rs.reserved = map[*localConn]int{}
	q := rs.quotas.WithDefaults(0)
	perUser := func(p limits.PerUser, noun, key string) *userLimit {
		if !p.IsSet() {
			return nil
		}
		return &userLimit{p, noun, key, map[string]int{}, map[string]int{}}
	}
	subscriptions := perUser(q.UserSubscriptions, "subscriptions", "maxSubscriptionsPerUser")
	rs.quotas, rs.limit = q, [...]resourceLimit{
		resConnection:  {user: perUser(q.UserConnections, "connections", "maxConnectionsPerUser")},
		resDestination: {q.Destinations, "destinations", "maxDestinations", perUser(q.UserDestinations, "destinations", "maxDestinationsPerUser")},
		resDurable:     {q.Durables, "durable subscriptions", "maxDurableSubscriptions", subscriptions},
		resConsumer:    {q.Consumers, "consumers", "maxConsumers", subscriptions},
		resProducer:    {max: q.Producers, noun: "producers", key: "maxProducers"},
	}
}

// take counts a new object, or returns an error if the object exceeds a limit.
func (rs *resources) take(op string, c charge) (charge, error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if err := rs.checkLocked(op, c); err != nil {
		return charge{}, err
	}
	rs.addLocked(c, 1)
	return c, nil
}

// takeInPlaceOf is take for an object that replaces another one. The check ignores the old object, which
// stays counted until it is released.
func (rs *resources) takeInPlaceOf(op string, c charge, old *charge) (charge, error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.addLocked(*old, -1)
	defer rs.addLocked(*old, 1)
	if err := rs.checkLocked(op, c); err != nil {
		return charge{}, err
	}
	rs.addLocked(c, 1)
	return c, nil
}

// halfOfDestinations reports whether at least half of the permitted destinations exist.
func (rs *resources) halfOfDestinations() bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	limit := rs.limit[resDestination].max
	return limit > 0 && rs.used[resDestination] >= limit/2
}

// check returns the error that take would return.
func (rs *resources) check(op string, c charge) error {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.checkLocked(op, c)
}

func (rs *resources) checkLocked(op string, c charge) error {
	l := &rs.limit[c.kind]
	if u := l.user; u != nil && c.user != "" {
		if maximum := u.Of(c.user); maximum > 0 && u.used[c.user] >= maximum {
			return broker.Errorf(broker.KindResourceLimit, op, "user %.*s has %d %s, and the limit is %d (usage.%s)", broker.MaxLoggedName, c.user, u.used[c.user], u.noun, maximum, u.key)
		}
	}
	if l.max > 0 && c.weight > 0 && rs.used[c.kind]+int(c.weight) > l.max {
		return broker.Errorf(broker.KindResourceLimit, op, "the broker has reached its limit of %d %s (usage.%s)", l.max, l.noun, l.key)
	}
	if c.bytes == 0 {
		return nil
	}
	return rs.accountOf(c).check(op, int(c.bytes))
}

func (rs *resources) accountOf(c charge) *sharedAccount {
	switch {
	case c.kind == resConnection:
		return rs.connections
	case c.endpoint:
		return rs.endpoints
	}
	return rs.objects
}

// force counts an object that must not be refused.
func (rs *resources) force(c charge) charge {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.addLocked(c, 1)
	return c
}

// release stops counting an object. A second call has no effect.
func (rs *resources) release(c *charge) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.addLocked(*c, -1)
	*c = charge{}
}

// assign adds an object to the count of a user, unless the object has a user or was released.
func (rs *resources) assign(c *charge, user string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if c.weight > 0 && c.user == "" {
		rs.addLocked(*c, -1)
		c.user = user
		rs.addLocked(*c, 1)
	}
}

// addLocked adds n objects with a charge. n is negative to remove them.
func (rs *resources) addLocked(c charge, n int) {
	rs.used[c.kind] += n * int(c.weight)
	rs.accountOf(c).add(int64(n) * int64(c.bytes))
	if u := rs.limit[c.kind].user; u != nil && c.user != "" {
		addCount(u.used, c.user, n)
		if c.kind == resConsumer {
			addCount(u.consumers, c.user, n)
		}
	}
}

func addCount(counts map[string]int, user string, n int) {
	if counts[user] += n; counts[user] == 0 {
		delete(counts, user)
	}
}

// addMatches adds n, which may be negative, to matches.
func (rs *resources) addMatches(n int64) {
	rs.matches.Add(n)
	rs.objects.add(n * (limits.MatchBytes / limits.TopicsPerMatch))
}

// checkMatches returns an error if subscriptions with wildcards or commas have together reached the
// limit on matching destinations.
func (rs *resources) checkMatches(op string) error {
	if maximum := rs.quotas.WildcardMatches; rs.matches.Load() >= int64(maximum)*limits.TopicsPerMatch {
		return broker.Errorf(broker.KindResourceLimit, op, "consumers with wildcards or commas have reached the limit of %d matching destinations (usage.maxWildcardMatches)", maximum)
	}
	return nil
}

// account returns the user whose limit applies to a resource of the connection, or "". c may be nil.
func (c *localConn) account(kind resource) string {
	if c == nil || c.master.registry.resources.limit[kind].user == nil {
		return ""
	}
	if c.Info().Trusted && c.Info().User == "" { // the broker itself
		return ""
	}
	return limits.UserKey(c.UserID())
}
