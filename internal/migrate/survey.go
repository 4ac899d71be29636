package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
)

// A Plan lists the contents of a broker that can be moved, and the contents that stay.
type Plan struct {
	Queues        []Queue        `json:"queues"`
	Subscriptions []Subscription `json:"subscriptions"`
	Scheduled     int            `json:"scheduled"`
	Temporary     []string       `json:"temporary"` // temporary queues, which end with their connections
	Left          []Left         `json:"left"`
	Prepared      []string       `json:"prepared"` // XA branches of applications, as format:global:branch; each is also in Left

	bridges []Subscription // subscriptions through which other brokers receive messages for their durable subscribers

	// All subscriptions and queues of the old broker, including the excluded ones.
	allSubscriptions []Subscription
	allQueues        []string
	hidden           bool // see brokerState.hidden

	selectors []selection         // see brokerState.selectors
	cached    map[string][]string // see brokerState.cached

	// unmarked means that this broker may hold moved messages whose identities have no tag; see
	// taggedQueue. Any message may therefore have come
	// from an ActiveMQ whose duplicate detection still has its identity.
	unmarked bool

	// hasTopics means that the broker may have retained messages. Only a subscription to all topics could
	// find them, and it would also draw all live traffic.
	hasTopics bool
	topics    []string // the included ones, without wildcards and lists

	bridged  bool     // a bridge is connected to the broker, or has a subscription there
	incoming []string // see incomingBridges
}

// A Queue describes a queue of the old broker.
type Queue struct {
	Name      string `json:"name"`
	Messages  int    `json:"messages"`
	More      bool   `json:"more"`      // Messages is a lower bound, because browsing stopped at a limit or was refused
	Consumers int    `json:"consumers"` // the number of application consumers

	refused bool // Plan.Left already lists the queue
}

// left explains why the counted messages stay.
func (q *Queue) left() Left {
	if isList(q.Name) {
		return Left{"queue://" + q.Name, errListQueue.Message}
	}
	return Left{"queue://" + q.Name, fmt.Sprintf("%d messages are unacknowledged by consumers of the old broker, or are paused or delayed there; if the queue has timeBeforeDispatchStarts or consumersBeforeDispatchStarts, remove that setting", q.Messages)}
}

// A Subscription describes a durable subscription.
type Subscription struct {
	Client   string `json:"client"`
	Name     string `json:"name"`
	Topic    string `json:"topic"`
	Selector string `json:"selector,omitempty"`
	NoLocal  bool   `json:"noLocal,omitempty"`
	InUse    bool   `json:"inUse"` // its application is connected

	// Messages is the number of pending messages if Counted is set; see
	// [Options.CountSubscriptions]. More means that Messages is a lower bound.
	Messages int  `json:"messages"`
	Counted  bool `json:"counted"`
	More     bool `json:"more"`
}

func (s *Subscription) String() string { return fmt.Sprintf("%s of %s", s.Name, s.Client) }

// A Left names a queue, subscription or transaction that is not moved, and the reason.
type Left struct {
	Place string `json:"place"`
	Why   string `json:"why"`
}

// survey lists the queues, durable subscriptions and prepared branches of the old broker.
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
	if p.allSubscriptions, err = (&Options{From: o.From}).listDurables(ctx, seen); err != nil {
		return nil, err
	}
	if p.hidden = seen.hidden; p.hidden && o.Takes == nil {
		p.Left = append(p.Left, Left{"an unknown place", "the old broker has durable subscriptions, prepared transactions or scheduled messages that this user cannot see: run this as a user with all permissions, and with schedulerSupport on at the old broker"})
	}
	p.bridged, p.incoming, p.selectors, p.cached = seen.hasBridge(), seen.incomingBridges(), seen.selectors, seen.cached
	for _, s := range p.allSubscriptions {
		if p.bridged = p.bridged || s.isBridge(); !o.includes(&wire.Destination{Kind: wire.TypeTopic, Name: s.Topic}) {
			continue
		}
		if s.isBridge() {
			// ActiveMQ's advisory for a bridge's consumer has the client id of the remote
			// subscriber and not that of the bridge, so look for a connection with the bridge's
			// client id.
			s.InUse = s.InUse || slices.Contains(slices.Collect(maps.Values(seen.clients)), s.Client)
			p.bridges = append(p.bridges, s)
		} else {
			p.Subscriptions = append(p.Subscriptions, s)
		}
	}
	p.topics = slices.DeleteFunc(seen.topics(), func(name string) bool { return !o.includes(&wire.Destination{Kind: wire.TypeTopic, Name: name}) })
	for d := range seen.destinations {
		switch {
		case d.Kind == wire.TypeTempQueue:
			p.Temporary = append(p.Temporary, destinationURI(&d))
		case d.Kind == wire.TypeTopic:
			p.hasTopics = p.hasTopics || !isInternal(d) && o.includes(&d)
		case d.Kind != wire.TypeQueue || isInternal(d):
		default:
			if p.allQueues = append(p.allQueues, d.Name); o.includes(&d) {
				p.Queues = append(p.Queues, Queue{Name: d.Name, Consumers: seen.consumers[d]})
			}
		}
	}
	slices.SortFunc(p.Queues, func(a, b Queue) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(p.Left, func(a, b Left) int { return cmp.Compare(a.Place, b.Place) })
	slices.Sort(p.Temporary)
	return p, nil
}

// checkNotInterrupted returns an error if a migration to this broker was interrupted. The last
// batch of that migration may be at both brokers or at neither.
func (conn *connection) checkNotInterrupted(ctx context.Context, seen *brokerState) error {
	for _, d := range []*wire.Destination{recordQueue, stagingQueue} {
		if !seen.destinations[*d] {
			continue
		}
		if n, err := conn.countSelected(ctx, d, unfinishedWork); err != nil {
			return err
		} else if n > 0 {
			return fmt.Errorf("a migration to %s was interrupted, and its queue %s is not empty: finish that migration first. "+
				"If its source is stopped or was imported, run quorate import with all its files instead, and follow that command's warnings", conn, d.Name)
		}
	}
	return nil
}

// isInternal reports whether a queue or topic belongs to the broker or to this package, and not to
// applications.
func isInternal(d wire.Destination) bool {
	if d.Kind == wire.TypeTopic {
		return strings.HasPrefix(d.Name, "ActiveMQ.Advisory.") || strings.HasPrefix(d.Name, "ActiveMQ.Scheduler.")
	}
	return d.Name == Records || d.Name == Waiting || d.Name == Ledger || d.Name == taggedQueue.Name
}

// destinationURI returns the name of a destination with its scheme, such as queue://a.
func destinationURI(d *wire.Destination) string {
	return map[wire.Type]string{wire.TypeQueue: "queue://", wire.TypeTopic: "topic://", wire.TypeTempQueue: "temp-queue://", wire.TypeTempTopic: "temp-topic://"}[d.Kind] + d.Name
}

// A brokerState holds the destinations and consumers that a broker reports in its advisories.
type brokerState struct {
	destinations map[wire.Destination]bool
	consumers    map[wire.Destination]int
	durables     map[[2]string]bool   // client id and name of the durable subscriptions that are in use
	clients      map[string]string    // client ids by connection id, because ActiveMQ's consumer advisories omit the client id
	bridges      []*wire.ConsumerInfo // network subscriptions of queues
	selectors    []selection          // of the consumers, and the cached ones
	hidden       bool                 // listDurables has found that a subscription, a prepared transaction or a job is hidden
	changedQoS   map[[2]string]bool   // filled by listDurables unless it is nil; see checkQoS

	bridgeClients []string            // the client ids of the connected bridges
	selecting     map[string][]string // by queue: the selectors of its consumers
	cached        map[string][]string // by selectorAware queue of Quorate: its known selectors
}

func newBrokerState() *brokerState {
	return &brokerState{destinations: map[wire.Destination]bool{}, consumers: map[wire.Destination]int{}, durables: map[[2]string]bool{}, clients: map[string]string{},
		selecting: map[string][]string{}, cached: map[string][]string{}}
}

func (a *brokerState) hasQueue(name string) bool {
	return a != nil && a.destinations[wire.Destination{Kind: wire.TypeQueue, Name: name}]
}

// responseTimeout limits the wait for advisories, records and other expected messages.
const responseTimeout = 20 * time.Second

// readAdvisories returns the broker's destinations and consumers, as reported by its advisories. A
// broker first sends a new subscriber the advisories for its current state, in order.
// readAdvisories creates a temporary queue after subscribing, so the advisory for that queue marks
// the end of the state.
func (conn *connection) readAdvisories(ctx context.Context) (*brokerState, error) {
	const topics = "ActiveMQ.Advisory.Connection,ActiveMQ.Advisory.Queue,ActiveMQ.Advisory.Topic,ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.Consumer.>"
	all := newBrokerState()
	ctx, cancel := context.WithTimeoutCause(ctx, responseTimeout, errors.New("the broker does not list its queues: advisorySupport must be on, and the user needs permission to read ActiveMQ.Advisory.>"))
	defer cancel()
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeTopic, Name: topics}, PrefetchSize: 1 << 30})
	if err != nil {
		return nil, fmt.Errorf("subscribe to the advisories of %s: %w", conn, err)
	}
	last, err := conn.createTemp(ctx, wire.TypeTempQueue)
	if err != nil {
		return nil, err
	}
	for current := conn.isQuorate(); ; {
		d, err := r.next(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", conn, cmp.Or(context.Cause(ctx), err))
		}
		// ActiveMQ addresses its current state to this consumer. With alwaysRetroactive, outdated advisories come first.
		if !current && d.Message != nil && d.Message.TargetConsumerID != nil {
			all, current = newBrokerState(), true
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

// apply adds an advisory to the state. It returns the destination if the advisory announces one.
func (a *brokerState) apply(m *wire.Message) (added wire.Destination) {
	if m == nil {
		return added
	}
	switch d := m.DataStructure.(type) {
	case *wire.ConnectionInfo:
		if d.ConnectionID != nil {
			a.clients[d.ConnectionID.Value] = d.ClientID
		}
		if announcesBridge(m, d.ClientID) {
			a.bridgeClients = append(a.bridgeClients, d.ClientID)
		}
	case *wire.DestinationInfo:
		if d.Destination != nil && d.OperationType == wire.AddDestination {
			added = *d.Destination
			a.destinations[added] = true
			if list, ok := propertyOf(m, "cachedSelectors").(string); ok {
				var texts []string
				_ = json.Unmarshal([]byte(list), &texts) // the queue is selectorAware even if its selectors are unknown
				a.cached[added.Name] = texts
				for _, text := range texts {
					a.selectors = append(a.selectors, selection{added, text})
				}
			}
		}
	case *wire.ConsumerInfo:
		if d.ConsumerID != nil && strings.HasPrefix(d.ConsumerID.ConnectionID, connectionIDPrefix) {
			break // ignore the consumer of a migration run that was just killed
		}
		if d.Selector != "" && d.Destination != nil {
			a.selectors = append(a.selectors, selection{*d.Destination, d.Selector})
		}
		if d.Destination != nil {
			a.consumers[*d.Destination]++
			if d.Destination.Kind == wire.TypeQueue && !d.Browser {
				for _, q := range members(message.Queue, d.Destination.Name) {
					a.selecting[q] = append(a.selecting[q], cmp.Or(strings.TrimSpace(d.Selector), selectAll))
				}
			}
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

// requestDurables requests the durable subscriptions on a separate connection, as a network bridge
// does. extra holds additional network properties.
func (o *Options) requestDurables(ctx context.Context, extra string) (_ []*wire.ConsumerInfo, quorate bool, err error) {
	conn, err := o.From.connect(ctx, peer.Options{Broker: &wire.BrokerInfo{BrokerID: &wire.BrokerID{Value: clientID}, BrokerName: clientID, NetworkConnection: true,
		NetworkProperties: wire.ListInParts + "=true\nconsumerTTL=2\nsyncDurableSubs=true\ndynamicallyIncludedDestinations=[topic\\://>]\nname=" + clientID + "\n" + extra}})
	if err != nil {
		return nil, false, err
	}
	defer conn.disconnect()
	list := conn.subscriptions.Load() // the list arrives before the last response of connect, or not at all
	if list == nil {
		return nil, false, fmt.Errorf("%s does not list its durable subscriptions: this requires OpenWire version 12 (ActiveMQ 5.15 or later)", conn)
	}
	return list.SubscriptionInfos, conn.isQuorate(), nil
}

// listDurables returns the durable subscriptions of the old broker.
func (o *Options) listDurables(ctx context.Context, seen *brokerState) ([]Subscription, error) {
	extra := "pendingCounts=true\n"
	if seen.changedQoS != nil {
		extra += "changedQoS=true\n"
	}
	list, quorate, err := o.requestDurables(ctx, extra)
	if err != nil {
		return nil, err
	}
	var all []Subscription
	for _, c := range list {
		seen.hidden = seen.hidden || c.Destination == nil && quorate
		if seen.changedQoS != nil && c.Exclusive && c.Destination != nil {
			seen.changedQoS[[2]string{c.ClientID, cmp.Or(c.SubscriptionName, c.Destination.Name)}] = true
		}
		if c.SubscriptionName == "" && !c.BlankSubscription || c.Destination == nil || !o.includes(c.Destination) {
			continue
		}
		s := Subscription{Client: c.ClientID, Name: c.SubscriptionName, Topic: c.Destination.Name, Selector: c.Selector, NoLocal: c.NoLocal,
			InUse: seen.durables[[2]string{c.ClientID, c.SubscriptionName}]}
		if quorate && c.MaximumPendingMessageLimit > 0 { // in response to pendingCounts, Quorate puts the count plus one in this field
			s.Messages, s.Counted = int(c.MaximumPendingMessageLimit-1), true
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b Subscription) int {
		return cmp.Or(cmp.Compare(a.Client, b.Client), cmp.Compare(a.Name, b.Name))
	})
	return all, nil
}
