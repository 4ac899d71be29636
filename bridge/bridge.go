// Package bridge forwards messages between this broker and others, as the networkConnectors of
// ActiveMQ do.
//
// A bridge has a flow for each direction. A flow is two connections that speak OpenWire, one to
// the broker that messages come from and one to that where they go; the one to this broker is in
// memory. So both directions are the same code, and this broker sees a client like any other, with
// its prefetch, its permissions and its limits.
//
//	        advisories of consumers ◀──────────┐
//	from ── subscription ──▶ message ──▶ to ───┤
//	  ▲──── acknowledgement ◀── response ◀─────┘
//
// The consumers at the far end say what is wanted (demand.go); the flow subscribes to it at the
// near end (subscription.go) and passes the messages on (forward.go). A message is acknowledged
// where it came from once the other side has confirmed it. So nothing is lost, whatever breaks, and
// what was under way then is sent again under the same identifier, by which the other side knows it.
//
// DESIGN.md describes how durable subscriptions are restored after a reconnect, and when they are deleted.
//
// Each direction has connections of its own, so that neither waits for the other one's way back.
package bridge

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"regexp"
	"sync"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/logline"
	"github.com/quorate/quorate/message"
)

// A Terms is what a networkConnector says. The fields are those of config.Network.
type Terms struct {
	Name                       string
	Duplex                     bool
	MessageTTL, ConsumerTTL    int // -1: any number
	Prefetch                   int
	Conduit, ConduitQueue      bool
	DynamicOnly, StaticOnly    bool
	Temporary                  bool
	Priority                   int // of network subscriptions, if LowPriority
	LowPriority                bool
	OnceQueues, OnceTopics     bool
	User, Password             string // at this broker
	RemoteUser, RemotePassword string // at the other one
	Excluded, Included         []message.Destination
	Static                     []message.Destination
	ForceDurable               []message.Destination // the entries of Included and Static that have ?forceDurable=true
	VirtualDemand              bool                  // consumers of the targets of a virtual destination count as its consumers
	InitialDelay, MaxDelay     time.Duration
	BackOff                    float64
	MaxAttempts                int // 0 or less: any number
	MinConnectTime             time.Duration
}

// A Durable is a durable subscription of this broker.
type Durable struct {
	Client, Name, Topic string
	Selector            string
	NoLocal             bool
}

// Near is this broker, as its bridges need it.
type Near struct {
	Name    string // of the broker, by which others know it, too
	URL     string
	Dial    func() net.Conn  // returns a connection to it
	Durable func() []Durable // its durable subscriptions
	Logger  *slog.Logger
	// Connectors has the names of all connectors that will be passed to Connect. Subscriptions that were created under
	// another name are drained and deleted.
	Connectors []string

	registry *registry
	claims   *claims
	dedups   *dedupRegistry
}

// A Network is all bridges of this broker.
type Network struct {
	near    Near
	stop    context.CancelCauseFunc
	ctx     context.Context
	work    sync.WaitGroup
	names   []string
	bridges []*Bridge
}

// New returns a Network without bridges.
func New(near Near) *Network {
	near.claims, near.dedups = newClaims(), &dedupRegistry{byDirection: map[direction]*dedup{}}
	near.registry = &registry{draining: map[leftover]bool{}}
	n := &Network{near: near}
	n.ctx, n.stop = context.WithCancelCause(context.Background())
	return n
}

// Connect begins to forward as a connector says, with a bridge to each of some brokers.
func (n *Network) Connect(t *Terms, brokers []Far) {
	n.names = append(n.names, t.Name)
	logline.NetworkStarted.Log(n.near.Logger, t.Name, n.near.Name)
	var added []*Bridge
	for _, far := range brokers {
		b := &Bridge{near: &n.near, terms: t, far: far}
		added = append(added, b)
	}
	n.bridges = append(n.bridges, added...)
	n.near.registry.add(added)
	for _, b := range added {
		n.work.Go(func() { b.run(n.ctx) })
	}
}

// errDeposed is why bridges end whose broker can confirm nothing any more.
var errNotMaster = errors.New("this broker is not the master any more")

// Cut is Stop for a broker that can confirm nothing any more, and is not waited for.
func (n *Network) Cut() { n.shutdown(errNotMaster) }

// Stop ends all bridges. What is under way has a moment to be confirmed.
func (n *Network) Stop() { n.shutdown(nil) }

func (n *Network) shutdown(cause error) {
	n.stop(cause)
	n.work.Wait()
	for _, name := range n.names {
		logline.NetworkStopped.Log(n.near.Logger, name, n.near.Name)
	}
	n.names = nil
}

// Bridges returns the state of each.
func (n *Network) Bridges() []State {
	all := make([]State, len(n.bridges))
	for i, b := range n.bridges {
		all[i] = b.State()
	}
	return all
}

// A Far is the broker at the other end: several addresses are its nodes.
type Far struct {
	URL    string // as people know it
	Target client.Target
}

// A State is what an operator sees of a bridge.
type State struct {
	Connector string
	URL       string
	Broker    string // name of the other one, once it was connected
	Connected bool
	Since     time.Time // of Connected, or of what it is instead
	Duplex    bool
	Forwarded uint64 // messages that the other side has confirmed
	Fetched   uint64 // messages that came from there, with Duplex
	UnderWay  int    // not confirmed yet
	Trouble   string // why it is not connected, or what is not forwarded
}

// A Bridge connects this broker with another one, again and again.
type Bridge struct {
	near  *Near
	terms *Terms
	far   Far

	mu struct {
		sync.Mutex
		state State
		flows []*flow
	}
}

// State returns what an operator should know.
func (b *Bridge) State() State {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.mu.state
	s.Connector, s.URL, s.Duplex = b.terms.Name, b.far.URL, b.terms.Duplex
	for i, f := range b.mu.flows {
		n, waiting, problem := f.progress()
		s.UnderWay += waiting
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

// run keeps the bridge until ctx ends.
func (b *Bridge) run(ctx context.Context) {
	delay, attempts, lastLogged := b.terms.InitialDelay, 0, ""
	b.setState("the first attempt is under way", false)
	logline.BridgeConnecting.Log(b.near.Logger, b.near.Name, b.far.URL)
	for {
		began := time.Now()
		err := b.runOnce(ctx)
		if ctx.Err() != nil {
			return
		}
		var broken *brokenError
		if errors.As(err, &broken) {
			lastLogged = ""
		} else if text := digits.ReplaceAllString(err.Error(), ""); text != lastLogged { // ports of this side differ each time
			lastLogged = text
			logline.BridgeUnreachable.Log(b.near.Logger, b.far.URL, err)
		}
		if attempts++; broken != nil && time.Since(began) >= b.terms.MinConnectTime {
			delay, attempts = b.terms.InitialDelay, 0
		}
		if b.terms.MaxAttempts > 0 && attempts >= b.terms.MaxAttempts {
			b.setState("given up after "+errText(err), false)
			b.near.Logger.Warn("A broker is given up: maxReconnectAttempts is reached", "connector", b.terms.Name, "url", b.far.URL, "attempts", attempts)
			return
		}
		if sleep(ctx, delay) != nil {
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

// note has the state say why there is no connection, or that there is one.
func (b *Bridge) setState(problem string, connected bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := &b.mu.state
	if s.Connected != connected || s.Since.IsZero() {
		s.Connected, s.Since = connected, time.Now()
	}
	s.Trouble = problem
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
