package broker

import (
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A broker path names each broker by an ID. ActiveMQ and earlier releases know a cluster only by its brokerName. Two
// clusters that both state a lineage at the login of a bridge know each other by IDs that tell equal names apart:
//
//	name "@" mark             mark is the message.BrokerMark of the lineage, which survives a restore or a recovery
//	name "@" mark "." digest  between a cluster and its own copy; digest stands for the recovery

// ConnBridge tells the bridge of another broker which topics to forward.
type ConnBridge interface {
	// TopicDemand returns the subscriptions from which another broker decides which topics it forwards
	// over this connection. durables are the durable subscriptions, and consumers are the connected
	// non-durable consumers of topics, with Spec.ID filled in. A subscription is included if the user may
	// read the consumer advisories of its topic. A durable subscription is also included if the connection
	// may read its topic.
	TopicDemand() (durables []store.Subscription, consumers []Spec)

	// VirtualTopicDemand returns the consumers that TopicDemand omits: those that advisories announce
	// for virtual topics and composite topics. Each Spec has only an ID, a Destination and a Via.
	VirtualTopicDemand() (consumers []Spec)

	// ReadableTopics returns the parts of a topic pattern that the user may read, or nil if the user may read all of it.
	ReadableTopics(pattern string) (parts []string)
}

// A Neighbour is a broker at one end of a bridge.
type Neighbour struct {
	Name     string
	Lineage  string // the ID of the cluster; empty if the broker is known only by its name
	Recovery string // identifies the last restore or recovery of the cluster; empty if there was none
}

// IDFor returns the ID of n on a bridge to other. Both have a lineage.
func (n Neighbour) IDFor(other Neighbour) string {
	id := n.ID()
	if id == other.ID() && n.Recovery != "" {
		id += "." + message.BrokerMark(n.Recovery, n.Name)
	}
	return id
}

// ID returns the ID of n on a bridge to any cluster but its own copy.
func (n Neighbour) ID() string { return n.Name + "@" + message.BrokerMark(n.Lineage, n.Name) }

// NameOf returns the brokerName in the ID of a broker.
func NameOf(id string) string {
	const digits = 8
	isDigest := func(s string) bool { return len(s) == digits && strings.Trim(s, "0123456789abcdef") == "" }
	name, lineage, found := strings.CutLast(id, "@")
	mark, recovery, isCopy := strings.Cut(lineage, ".")
	hasRecovery := !isCopy || isDigest(recovery)
	if found && isDigest(mark) && hasRecovery {
		return name
	}
	return id
}

// HasLineage reports whether the ID of a broker has more than its name.
func HasLineage(id string) bool { return len(NameOf(id)) < len(id) }

// MayBeSame reports whether two IDs can belong to one broker. A name alone stands for every cluster that has it.
func MayBeSame(a, b string) bool { return a == b || NameOf(a) == b || a == NameOf(b) }

// MayHavePassed reports whether a path has an ID that MayBeSame as id.
func MayHavePassed(path []string, id string) bool {
	return slices.ContainsFunc(path, func(passed string) bool { return MayBeSame(passed, id) })
}

// FedQueues names the property with the comma-separated consumer queues that have received a topic's message at the
// sending broker of a bridge. It exists only between a broker and the protocol handler of a bridge.
const FedQueues = "quorate-fed-queues"

var addedHopFilter = regexp.MustCompile(`\) AND \((` + message.BrokerPath + ` IS NULL|TRUE\)|FALSE\))`)

// WithoutHopFilters returns the application's part of a selector, which each bridge on a route extends to
// "(selector) AND (filter)".
func WithoutHopFilters(text string) string {
	if filters := addedHopFilter.FindAllStringIndex(text, -1); filters != nil {
		if prefixes, own, ok := strings.Cut(text[:filters[0][0]], strings.Repeat("(", len(filters))); ok {
			text = prefixes + own
		}
	}
	if text == "TRUE" || text == "FALSE" || strings.HasPrefix(text, message.BrokerPath+" IS NULL") {
		return ""
	}
	return strings.TrimSpace(text) // a line break precedes the filters if the selector ends with a comment
}

// maxPortableSelector is below the 32 KiB of a string in OpenWire, so that a bridge can add its filters.
const maxPortableSelector = 31 << 10

// PortableSelector returns a selector as other brokers and the selector cache learn it. One that OpenWire cannot
// carry becomes the empty selector, which asks for more messages and so loses none.
func PortableSelector(text string) string {
	n := len(text)
	for i := 0; i < len(text) && n <= maxPortableSelector; i++ {
		if text[i] == 0 || text[i] >= 0xf0 { // Java's form of UTF-8 takes up to two more bytes
			n += 2
		}
	}
	if n > maxPortableSelector {
		return ""
	}
	return text
}

// OwnerKey is the property of a temporary destination's advisory that identifies the user of its owner. The value is a
// long that is equal at all brokers. A mirror has the value of its original. A broker without logins sets none.
const OwnerKey = "ownerKey"
