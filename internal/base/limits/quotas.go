package limits

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// The defaults of Quotas for a node with BaseMemory or less. They grow in proportion to more memory.
const (
	Destinations        = 110_000
	Durables            = 50_000
	Consumers           = 50_000
	Producers           = 100_000
	WildcardMatches     = 250_000
	ConnectionConsumers = 40_000
	ConnectionProducers = 50_000
	UnusedTopics        = 50_000
)

// A long name or selector takes more memory. An object therefore counts against its quota as one
// additional object for each NameUnit of text and each SelectorUnit of compiled selector.
const (
	NameUnit     = 512     // bytes of the text
	SelectorUnit = 2 << 10 // bytes of the compiled selector
)

// TopicsPerMatch is the number of matched topics that count as one match against the quota
// WildcardMatches. Each matched queue counts as a whole match.
const TopicsPerMatch = 10

// Quotas limit the objects that clients create in a broker. A zero field takes its default.
type Quotas struct {
	Destinations    int // queues, topics and temporary destinations
	Durables        int // durable subscriptions
	Consumers       int
	Producers       int
	WildcardMatches int // destinations matched by all consumers whose destination name has wildcards or commas
	UnusedTopics    int // topics that are kept although no subscriber names them explicitly

	// These apply to a connection whose connector sets no limit.
	ConnectionConsumers, ConnectionProducers int

	UserConnections, UserDestinations, UserSubscriptions PerUser
}

// WithDefaults returns q with defaults for its zero fields, scaled to a node with the given memory
// limit in bytes.
func (q Quotas) WithDefaults(memory int64) Quotas {
	memory = cmp.Or(memory, BaseMemory)
	scaled := func(n int64) int { return int(min(proportion(n, max(memory, BaseMemory)), 1<<31-1)) }
	q.Destinations = cmp.Or(q.Destinations, scaled(Destinations))
	q.Durables = cmp.Or(q.Durables, scaled(Durables))
	q.Consumers = cmp.Or(q.Consumers, scaled(Consumers))
	q.Producers = cmp.Or(q.Producers, scaled(Producers))
	q.WildcardMatches = cmp.Or(q.WildcardMatches, scaled(WildcardMatches))
	q.UnusedTopics = cmp.Or(q.UnusedTopics, scaled(UnusedTopics))
	q.ConnectionConsumers = cmp.Or(q.ConnectionConsumers, scaled(ConnectionConsumers))
	q.ConnectionProducers = cmp.Or(q.ConnectionProducers, scaled(ConnectionProducers))
	return q
}

// PerUser is a limit that applies to each user separately. 0 means no limit.
type PerUser struct {
	Default int
	Users   map[string]int // by UserKey
}

// Of returns the limit for a user. The key must come from UserKey.
func (p *PerUser) Of(key string) int {
	if n, ok := p.Users[key]; ok {
		return n
	}
	return p.Default
}

// IsSet reports whether some user may have a limit.
func (p *PerUser) IsSet() bool { return p.Default != 0 || len(p.Users) > 0 }

// String returns the limit as a configuration writes it.
func (p PerUser) String() string {
	text := strconv.Itoa(p.Default)
	for _, user := range slices.Sorted(maps.Keys(p.Users)) {
		text += ", " + user + "=" + strconv.Itoa(p.Users[user])
	}
	return text
}

// Rates limit what each user sends in a second.
type Rates struct{ Messages, Bytes PerUser }

// Any reports whether some user may have a rate limit.
func (r *Rates) Any() bool { return r.Messages.IsSet() || r.Bytes.IsSet() }

// UserKey returns the name under which the resources of a user are counted. It ignores the differences
// that LDAP servers ignore: case, spacing and equivalent characters.
func UserKey(user string) string {
	return strings.ToLower(cmp.Or(strings.Join(strings.Fields(norm.NFKC.String(user)), " "), "anonymous"))
}
