package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// A Plan is what a broker has that can be moved, and what stays.
type Plan struct {
	Queues        []Queue        `json:"queues"`
	Subscriptions []Subscription `json:"subscriptions"`
	Scheduled     int            `json:"scheduled"`
	Temporary     []string       `json:"temporary"` // these end with their connections
	Left          []Left         `json:"left"`
	Prepared      []string       `json:"prepared"` // XA branches of applications, as format:global:branch; each is also in Left

	bridges []Subscription // by which other brokers get messages for durable subscribers of their own

	// unmarked says that an earlier release may have moved messages to this broker. It did not mark them,
	// and the ActiveMQ that they came from may still remember them.
	unmarked bool
}

// A Queue is one of the old broker.
type Queue struct {
	Name      string `json:"name"`
	Messages  int    `json:"messages"`
	More      bool   `json:"more"`      // there are at least so many messages: ActiveMQ shows no more to who looks
	Consumers int    `json:"consumers"` // that applications have there

	refused bool // Plan.Left already names it
}

// A Subscription is a durable one.
type Subscription struct {
	Client   string `json:"client"`
	Name     string `json:"name"`
	Topic    string `json:"topic"`
	Selector string `json:"selector,omitempty"`
	NoLocal  bool   `json:"noLocal,omitempty"`
	InUse    bool   `json:"inUse"` // its application is connected

	// Messages is the number of pending messages if Counted is set; see [Options.CountSubscriptions].
	// More says that there may be more than that.
	Messages int  `json:"messages"`
	Counted  bool `json:"counted"`
	More     bool `json:"more"`
}

func (s *Subscription) String() string { return fmt.Sprintf("%s of %s", s.Name, s.Client) }

// Left is what is not moved.
type Left struct {
	Place string `json:"place"`
	Why   string `json:"why"`
}

// survey finds out what there is.
func (o *Options) survey(ctx context.Context, conn *connection) (*Plan, error) {
	seen, err := conn.readAdvisories(ctx)
	if err != nil {
		return nil, err
	}
	if err := conn.checkNotInterrupted(ctx, seen); err != nil {
		return nil, err
	}
	p := &Plan{unmarked: conn.isQuorate() && seen.destinations[*recordQueue] && !seen.destinations[*taggedQueue]}
	if err := conn.surveyPrepared(ctx, p); err != nil {
		return nil, err
	}
	all, err := o.listDurables(ctx, seen)
	if err != nil {
		return nil, err
	}
	if seen.hidden && o.Takes == nil {
		p.Left = append(p.Left, Left{"an unknown place", "the old broker has durable subscriptions or prepared transactions that this user may not see: run this as a user with all permissions"})
	}
	for _, s := range all {
		if s.isBridge() {
			// ActiveMQ's advisory of a bridge's consumer names the subscriber's client id, not the bridge's.
			s.InUse = s.InUse || slices.Contains(slices.Collect(maps.Values(seen.clients)), s.Client)
			p.bridges = append(p.bridges, s)
		} else {
			p.Subscriptions = append(p.Subscriptions, s)
		}
	}
	for d := range seen.destinations {
		switch {
		case d.Kind == wire.TypeTempQueue:
			p.Temporary = append(p.Temporary, destinationURI(&d))
		case d.Kind != wire.TypeQueue || isInternal(d.Name) || !o.includes(&d):
		case strings.ContainsAny(d.Name, "*>"):
			p.Left = append(p.Left, Left{destinationURI(&d), "its name is a pattern: whoever reads it gets the messages of other queues"})
		default:
			p.Queues = append(p.Queues, Queue{Name: d.Name, Consumers: seen.consumers[d]})
		}
	}
	slices.SortFunc(p.Queues, func(a, b Queue) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(p.Left, func(a, b Left) int { return cmp.Compare(a.Place, b.Place) })
	slices.Sort(p.Temporary)
	return p, nil
}

// finished returns an error if a move to this broker was interrupted. What belongs to that is at both brokers,
// or at none.
func (conn *connection) checkNotInterrupted(ctx context.Context, seen *brokerState) error {
	for _, d := range []*wire.Destination{recordQueue, stagingQueue} {
		if !seen.destinations[*d] {
			continue
		}
		q := Queue{Name: d.Name}
		if err := conn.countQueue(ctx, &q); err != nil {
			return err
		}
		if q.Messages > 0 {
			return fmt.Errorf("a move to %s was interrupted, and its queue %s is not empty: finish that one first", conn, d.Name)
		}
	}
	return nil
}

// internal reports whether a queue belongs to a broker, not to applications.
func isInternal(name string) bool {
	return name == Records || name == Waiting || name == Ledger || name == taggedQueue.Name || strings.HasPrefix(name, "ActiveMQ.Advisory.") || strings.HasPrefix(name, "ActiveMQ.Scheduler.")
}

// shown is how people know a destination.
func destinationURI(d *wire.Destination) string {
	return map[wire.Type]string{wire.TypeQueue: "queue://", wire.TypeTopic: "topic://", wire.TypeTempQueue: "temp-queue://", wire.TypeTempTopic: "temp-topic://"}[d.Kind] + d.Name
}

// advised is what a broker tells in its advisories.
type brokerState struct {
	destinations map[wire.Destination]bool
	consumers    map[wire.Destination]int
	durables     map[[2]string]bool   // client and name of those in use
	clients      map[string]string    // by connection: ActiveMQ does not name the client of a consumer
	bridges      []*wire.ConsumerInfo // network subscriptions of queues
	hidden       bool                 // durables has found that permissions hide a subscription or a prepared transaction
}

// silence is how long a broker may take to tell what it has.
const responseTimeout = 20 * time.Second

// advised listens to the advisories of destinations and consumers. A broker first tells what is
// there already, in order, so that a temporary queue of our own is the last of it.
func (conn *connection) readAdvisories(ctx context.Context) (*brokerState, error) {
	const topics = "ActiveMQ.Advisory.Connection,ActiveMQ.Advisory.Queue,ActiveMQ.Advisory.Topic,ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.Consumer.>"
	all := &brokerState{destinations: map[wire.Destination]bool{}, consumers: map[wire.Destination]int{}, durables: map[[2]string]bool{}, clients: map[string]string{}}
	ctx, cancel := context.WithTimeoutCause(ctx, responseTimeout, errors.New("it does not tell which queues it has: it needs advisorySupport, and this user the right to read ActiveMQ.Advisory.>"))
	defer cancel()
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeTopic, Name: topics}, PrefetchSize: 1 << 30})
	if err != nil {
		return nil, fmt.Errorf("listen to the advisories of %s: %w", conn, err)
	}
	last, err := conn.createTempQueue(ctx)
	if err != nil {
		return nil, err
	}
	for {
		d, err := r.next(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", conn, cmp.Or(context.Cause(ctx), err))
		}
		if all.apply(d.Message) == *last {
			break
		}
	}
	delete(all.destinations, *last)
	if err := r.close(ctx); err != nil {
		return nil, err
	}
	return all, conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: conn.ID(), Destination: last, OperationType: wire.RemoveDestination})
}

// take notes what an advisory tells, and returns the destination that it says is there.
func (a *brokerState) apply(m *wire.Message) (added wire.Destination) {
	if m == nil {
		return added
	}
	switch d := m.DataStructure.(type) {
	case *wire.ConnectionInfo:
		if d.ConnectionID != nil {
			a.clients[d.ConnectionID.Value] = d.ClientID
		}
	case *wire.DestinationInfo:
		if d.Destination != nil && d.OperationType == wire.AddDestination {
			added = *d.Destination
			a.destinations[added] = true
		}
	case *wire.ConsumerInfo:
		if d.ConsumerID != nil && strings.HasPrefix(d.ConsumerID.ConnectionID, connectionIDPrefix) {
			break // of a command that was killed just now
		}
		if d.Destination != nil {
			a.consumers[*d.Destination]++
			if d.NetworkSubscription && d.Destination.Kind == wire.TypeQueue {
				a.bridges = append(a.bridges, d)
			}
		}
		if (d.SubscriptionName != "" || d.BlankSubscription) && d.ConsumerID != nil {
			a.durables[[2]string{cmp.Or(d.ClientID, a.clients[d.ConsumerID.ConnectionID]), d.SubscriptionName}] = true
		}
	}
	return added
}

// durables asks for the durable subscriptions as a broker of a network does, on a connection of its own.
func (o *Options) listDurables(ctx context.Context, seen *brokerState) ([]Subscription, error) {
	conn, err := o.From.connect(ctx, peer.Options{Broker: &wire.BrokerInfo{BrokerID: &wire.BrokerID{Value: clientID}, BrokerName: clientID, NetworkConnection: true,
		NetworkProperties: "consumerTTL=2\nsyncDurableSubs=true\npendingCounts=true\ndynamicallyIncludedDestinations=[topic\\://>]\nname=" + clientID + "\n"}})
	if err != nil {
		return nil, err
	}
	defer conn.disconnect()
	list := conn.subscriptions.Load() // it comes before the last answer of connect, or not at all
	if list == nil {
		return nil, fmt.Errorf("%s does not tell its durable subscriptions: that needs version 12 of the protocol, ActiveMQ 5.15", conn)
	}
	var all []Subscription
	for _, c := range list.SubscriptionInfos {
		seen.hidden = seen.hidden || c.Destination == nil && conn.isQuorate()
		if c.SubscriptionName == "" && !c.BlankSubscription || c.Destination == nil || !o.includes(c.Destination) {
			continue
		}
		s := Subscription{Client: c.ClientID, Name: c.SubscriptionName, Topic: c.Destination.Name, Selector: c.Selector, NoLocal: c.NoLocal,
			InUse: seen.durables[[2]string{c.ClientID, c.SubscriptionName}]}
		if conn.isQuorate() && c.MaximumPendingMessageLimit > 0 { // the answer to pendingCounts
			s.Messages, s.Counted = int(c.MaximumPendingMessageLimit-1), true
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b Subscription) int {
		return cmp.Or(cmp.Compare(a.Client, b.Client), cmp.Compare(a.Name, b.Name))
	})
	return all, nil
}
