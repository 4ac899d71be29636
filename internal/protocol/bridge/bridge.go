// Package bridge forwards messages between this broker and other brokers. It implements ActiveMQ's
// networkConnectors.
//
// A bridge has one flow for each direction. A flow consists of two OpenWire connections: one to the
// source broker, which has the messages, and one to the target broker, which receives them. The
// connection to this broker is in memory. Both directions therefore use the same code, and this
// broker treats a flow as an ordinary client with a prefetch, permissions and limits.
//
//	          consumer advisories ◀────────────────┐
//	source ── subscription ──▶ message ──▶ target ─┤
//	  ▲────── acknowledgement ◀── response ◀───────┘
//
// The consumers at the target create demand (demand*.go). The flow subscribes to the demanded
// destinations at the source (subscription.go) and forwards the messages (forward.go). It
// acknowledges a message at the source only after the target has confirmed it, so no failure loses
// a message. A message that was in flight during a failure is resent with the same identifier,
// which lets the target detect the duplicate. A resend that the target does not detect keeps its
// redelivered flag there.
//
// Each direction has its own connections, so that neither direction delays the responses of the
// other.
//
// DESIGN.md describes how durable subscriptions are restored after a reconnect, and when they are
// deleted.
package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/client/endpoint"
	"github.com/quorate/quorate/internal/message"
)

// Terms holds the settings of a networkConnector. The fields correspond to those of config.Network.
type Terms struct {
	Name                       string
	Duplex                     bool
	MessageTTL, ConsumerTTL    int // maximum number of hops; -1 means unlimited
	Prefetch                   int
	Conduit, ConduitQueue      bool
	IgnoreSelectors            bool // with Conduit, the consumers of a queue share a subscription even if their selectors differ
	DynamicOnly, StaticOnly    bool
	Temporary                  bool
	Priority                   int // priority of network subscriptions, if LowPriority is set
	LowPriority                bool
	OnceQueues, OnceTopics     bool
	User, Password             string // credentials at this broker
	RemoteUser, RemotePassword string // credentials at the remote broker
	Excluded, Included         []message.Destination
	Static                     []message.Destination
	ForceDurable               []message.Destination // the entries of Included and Static that have ?forceDurable=true
	VirtualDemand              bool                  // consumers of the targets of a virtual destination count as its consumers
	InitialDelay, MaxDelay     time.Duration
	BackOff                    float64
	MaxAttempts                int // 0 or less means unlimited
	MinConnectTime             time.Duration
}

// A Durable is a durable subscription of this broker.
type Durable struct {
	Client, Name, Topic string
	Selector            string
	NoLocal             bool
}

// Near describes the local broker to its bridges.
type Near struct {
	Name    string // broker name
	Cluster string // distinguishes clusters with the same name, and survives failovers and recoveries; may be empty
	URL     string
	Dial    func() net.Conn  // opens an in-process connection to the broker
	Durable func() []Durable // lists the broker's durable subscriptions
	Logger  *slog.Logger
	Budget  *budget.Budget // memory for large messages; nil means unlimited
	// Connectors holds the names of all connectors that will be passed to Connect. Durable
	// subscriptions that were created by a connector with any other name are drained and deleted.
	Connectors []string
	// Lineage, if set, returns the Lineage and the Recovery of this broker's broker.Neighbour. The connections of Dial
	// state the same values.
	Lineage func() (lineage, recovery string)
	// Ordinary and Exclusive, if set, are IsOrdinaryQueue and IsExclusiveQueue of broker.Broker. The other broker is
	// expected to treat the queue alike.
	Ordinary  func(queue string, negotiated bool) bool
	Exclusive func(queue string) bool
	// FetchesReplies, if set, is that method of broker.Broker.
	FetchesReplies func(brokerID string, d message.Destination) bool
	// Started, if set, is called when a bridge has connected to a broker. The bridge calls stopped when it ends.
	Started func(id, name, url, address string) (stopped func())

	registry *registry
	claims   *claims
	dedups   *dedupRegistry
}

// A Network holds all bridges of this broker.
type Network struct {
	near Near
	stop context.CancelCauseFunc
	ctx  context.Context
	work sync.WaitGroup

	changing sync.Mutex // held while bridges are started or stopped
	names    []string
}

// New returns a Network without bridges.
func New(near Near) *Network {
	near.claims, near.dedups = newClaims(), &dedupRegistry{byDirection: map[direction]*dedup{}}
	near.registry = &registry{configured: near.Connectors, draining: map[leftover]bool{}, remotes: map[*Bridge]occupation{}, replaced: make(chan struct{})}
	n := &Network{near: near}
	n.ctx, n.stop = context.WithCancelCause(context.Background())
	return n
}

// Connect starts a network connector with the settings t. It creates one bridge for each of the
// given brokers.
func (n *Network) Connect(t *Terms, brokers []Far) {
	n.changing.Lock()
	defer n.changing.Unlock()
	n.names = append(n.names, t.Name)
	logging.NetworkStarted.Log(n.near.Logger, t.Name, n.near.Name)
	var added []*Bridge
	for _, far := range brokers {
		b := &Bridge{near: &n.near, terms: t, far: far}
		added = append(added, b)
	}
	n.near.registry.add(added)
	for _, b := range added {
		n.start(b)
	}
}

// errNotMaster is the cancellation cause when this broker has lost leadership and cannot confirm
// messages.
var errNotMaster = errors.New("this broker is no longer the master")

// Cut stops all bridges without waiting for messages in flight. Use it instead of Stop when this
// broker has lost leadership.
func (n *Network) Cut() { n.shutdown(errNotMaster) }

// Stop stops all bridges. It waits briefly for the confirmation of messages in flight.
func (n *Network) Stop() { n.shutdown(nil) }

func (n *Network) shutdown(cause error) {
	n.stop(cause)
	n.changing.Lock()
	defer n.changing.Unlock()
	n.work.Wait()
	n.logMissing(logging.NetworkStopped, n.names, nil)
	n.names = nil
}

// Bridges returns the state of each bridge.
func (n *Network) Bridges() []State {
	bridges := n.near.registry.all()
	all := make([]State, len(bridges))
	for i, b := range bridges {
		all[i] = b.State()
	}
	return all
}

// Far describes a remote broker. If Target has several addresses, they are the nodes of one
// cluster.
type Far struct {
	URL    string // for display
	Target endpoint.Target

	dial func(ctx context.Context, address string) (net.Conn, error) // replaces the network in tests
}

func (f *Far) connect(ctx context.Context, address string) (net.Conn, error) {
	if f.dial != nil {
		return f.dial(ctx, address)
	}
	return endpoint.Connect(ctx, &f.Target, address, nil)
}

// A State is the status of a bridge, as shown to operators.
type State struct {
	Connector string
	URL       string
	Broker    string // name of the remote broker; empty before the first connection
	Connected bool
	Since     time.Time // when Connected last changed
	Duplex    bool
	Forwarded uint64 // messages that the remote broker has confirmed
	Fetched   uint64 // messages received from the remote broker, if Duplex is set
	UnderWay  int    // messages in flight, not yet confirmed
	Blocked   bool   // the bridge is connected, but waits to retry a subscription or a message
	Refused   bool   // the bridge is disconnected for a reason that waiting does not remove; see isRefusal
	Trouble   string // why the bridge is disconnected or cannot forward some messages
}

// A Bridge connects this broker to one remote broker, and reconnects after a failure.
type Bridge struct {
	near  *Near
	terms *Terms
	far   Far
	stop  context.CancelFunc
	done  chan struct{} // closed when run has returned

	lastAddress string // of the latest connection; only run uses it

	mu struct {
		sync.Mutex
		state     State
		flows     []*flow
		leftovers string // see reportLeftovers
	}
}

// State returns the current status of the bridge.
func (b *Bridge) State() State {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.mu.state
	s.Connector, s.URL, s.Duplex = b.terms.Name, b.far.URL, b.terms.Duplex
	s.Trouble = cmp.Or(s.Trouble, b.mu.leftovers)
	for i, f := range b.mu.flows {
		n, waiting, problem := f.progress()
		s.UnderWay, s.Blocked = s.UnderWay+waiting, s.Blocked || f.isBlocked()
		if problem != "" {
			s.Trouble = problem
		}
		if i == 0 {
			s.Forwarded += n
		} else {
			s.Fetched += n
		}
	}
	return s
}

// run connects and reconnects with backoff until ctx is done or MaxAttempts is reached.
func (b *Bridge) run(ctx context.Context) {
	delay, attempts, lastLogged := b.terms.InitialDelay, 0, ""
	b.setState(errors.New("connecting for the first time"))
	logging.BridgeConnecting.Log(b.near.Logger, b.near.Name, b.far.URL)
	for {
		began := time.Now()
		err := b.runOnce(ctx)
		if ctx.Err() != nil {
			return
		}
		_, broken := errors.AsType[*brokenError](err)
		if broken {
			lastLogged = ""
		} else if text := digits.ReplaceAllString(err.Error(), ""); text != lastLogged { // ignore the local port, which differs on every attempt
			lastLogged = text
			logging.BridgeUnreachable.Log(b.near.Logger, b.far.URL, err)
		}
		if attempts++; broken && time.Since(began) >= b.terms.MinConnectTime {
			delay, attempts = b.terms.InitialDelay, 0
		}
		if b.terms.MaxAttempts > 0 && attempts >= b.terms.MaxAttempts {
			b.setState(fmt.Errorf("stopped reconnecting after %w", err))
			b.near.Logger.Warn("Stopped reconnecting to a remote broker: maxReconnectAttempts is reached", "connector", b.terms.Name, "url", b.far.URL, "attempts", attempts)
			return
		}
		if timing.Sleep(ctx, delay) != nil {
			return
		}
		if attempts > 0 {
			delay = min(time.Duration(float64(delay)*b.terms.BackOff), b.terms.MaxDelay)
		}
	}
}

var digits = regexp.MustCompile(`[0-9]+`)

func errText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// setState records why the bridge is disconnected. nil means that it is connected.
func (b *Bridge) setState(problem error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := &b.mu.state
	if connected := problem == nil; s.Connected != connected || s.Since.IsZero() {
		s.Connected, s.Since = connected, time.Now()
	}
	s.Trouble, s.Refused = errText(problem), isRefusal(problem)
}
