package broker

import (
	"strings"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Spec describes a subscription.
type Spec struct {
	// Destination is a queue, a topic, a comma-separated list or a wildcard pattern. An element of
	// a list may have its own prefix, as in "A,topic://B". A pattern also matches destinations that
	// are created later.
	Destination message.Destination
	Prefetch    int    // limit on outstanding deliveries; 0 selects the destination's policy
	Pull        bool   // prefetch 0: deliver only on Pull or Flow, until SetPrefetch is called
	DurableName string // name of a durable topic subscription; requires a client id
	Durable     bool   // the subscription is durable even if DurableName is empty
	Group       string // with DurableName, makes a shared subscription that is stored under this client id; see SharedBy
	Selector    string // message selector [JMS 1.1 §3.8.1]
	Replay      string // queues: selector for another broker's consumer while the policy's Replay is in effect; empty: Selector
	Browser     bool   // browse a queue without consuming
	NoLocal     bool   // topics: exclude messages from this connection or, if durable, from this client id
	Redelivers  bool   // after a rollback the client keeps its deliveries and redelivers them itself; otherwise they are requeued
	Exclusive   bool   // queues: the first exclusive consumer receives all messages; with Group: fail if there are other consumers
	Priority    int    // queues: consumers with a higher priority are served first
	Retroactive bool   // topics: also receive the retained message, and the earlier messages that the topic's policy has kept
	Backfill    bool   // a new durable subscription starts with the backlogs of the other durable subscriptions of its topics
	Ordered     bool   // the connection's subscriptions with this flag together receive each publisher's messages in order; not for selectors or several mailboxes
	MaxWaiting  int    // topics: lowers the policy's pending message limit for this subscriber; 0: use the policy's
	ID          string // consumer id, unique in the cluster; generated if empty
	Via         string // the brokers between the consumer and this broker, such as "[east, west]"; included in advisories
	Remotes     string // the consumers on other brokers for which a bridge subscribes, in the protocol's own format; included in advisories
	Queues      string // restricts the queues that wildcards add, as in "+orders.>,-orders.secret"; empty: all. For topics, those that a bridge forwards
	Resumed     bool   // the subscription is part of a resumed persistent session, so the default, broker and user limits do not refuse it
	Value       any    // the caller's data; available through Delivery.Sub, even before Subscribe returns

	// Guest means that the durable subscription may belong to an application. The consumer accepts the stored selector
	// if that only lacks the conversion prefix, and never replaces the subscription.
	Guest bool `cbor:",omitempty"`

	// Selective means that Replay selects only the messages that the consumers behind a bridge select. A message can
	// then return while this broker has consumers too.
	Selective bool `cbor:",omitempty"`

	// ValueBytes is the length of the client's texts that Value keeps. They count toward the memory for objects.
	ValueBytes int `cbor:",omitempty"`
}

// IsDurable reports whether the subscription is stored.
func (s *Spec) IsDurable() bool { return s.Durable || s.DurableName != "" }

// OutlivesDisconnect reports whether the pending messages of the subscription wait for the client's
// next connection. Any other subscription delivers until its connection closes.
func (s *Spec) OutlivesDisconnect(client *ConnInfo) bool {
	if s.Browser || IsAdvisory(s.Destination) {
		return false
	}
	hasOwnBacklog := s.Destination.HasKind(message.Topic, message.TempQueue, message.TempTopic)
	return client.Resumes || s.IsDurable() || !hasOwnBacklog
}

// CheckFlow returns the error for a request for credit, which op names.
func (s *Spec) CheckFlow(op string, closed bool) error {
	switch {
	case closed:
		return Errorf(KindNotFound, op, "the subscription to %s is closed", s.Destination)
	case s.Browser:
		return Errorf(KindInvalidArgument, op, "a browser of %s cannot pull messages: it uses its prefetch", s.Destination)
	}
	return nil
}

// CheckPull is CheckFlow for a Pull. prefetch is the current one, and pending means that an earlier Pull has not ended.
func (s *Spec) CheckPull(closed bool, prefetch int, pending bool) error {
	const op = "pull"
	switch err := s.CheckFlow(op, closed); {
	case err != nil:
		return err
	case prefetch > 0:
		return Errorf(KindInvalidArgument, op, "the subscription to %s cannot pull messages: it has a prefetch of %d", s.Destination, prefetch)
	case pending:
		return Errorf(KindInUse, op, "the subscription to %s already has a pending pull", s.Destination)
	}
	return nil
}

// NotOutstanding returns the error for a delivery that the subscription does not hold.
func (s *Spec) NotOutstanding(op string) error {
	return Errorf(KindNotFound, op, "the message is not outstanding on the subscription to %s", s.Destination)
}

// A shared subscription is stored under a client id with one of these prefixes. A non-durable
// shared subscription ends with its last consumer.
const (
	SharedPrefix           = "$share/"
	NonDurableSharedPrefix = "$share-live/"
)

// SharedBy returns the Spec.Group of a shared subscription that belongs to a client id. An empty
// client means a global subscription. If lasts is false, the subscription is non-durable and ends
// with its last consumer.
func SharedBy(client string, lasts bool) string {
	if lasts {
		return SharedPrefix + client
	}
	return NonDurableSharedPrefix + client
}

// IsShared reports whether consumers share the messages of a durable subscription.
func IsShared(s *store.Subscription) bool {
	return strings.HasPrefix(s.Client, SharedPrefix) || IsNonDurableShared(s)
}

// IsNonDurableShared reports whether s is a shared subscription that ends with its last consumer. s may be nil.
func IsNonDurableShared(s *store.Subscription) bool {
	return s != nil && strings.HasPrefix(s.Client, NonDurableSharedPrefix)
}
