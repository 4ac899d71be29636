package solo

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/edge"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/storage/store"
)

// An Edge is an edge that sees the node's log and attaches itself to the node's broker.
type Edge struct {
	*edge.Edge
	Name string

	n                *Node
	attached         sync.WaitGroup
	closesWithMaster atomic.Bool // the clients are closed when a stream ends, as if no new master were elected

	mu      sync.Mutex
	stream  *stream // nil while the edge is detached
	offline bool
	lagging bool
	unseen  []store.Observation // the log that a lagging edge has not seen
}

// ThroughEdge reports whether the clients connect through an edge; see Test.
func (n *Node) ThroughEdge() bool { return n.clientEdge != nil }

// Clients returns the broker that protocol handlers must use; see Test.
func (n *Node) Clients() broker.Broker {
	if n.clientEdge != nil {
		return n.clientEdge.Edge
	}
	return n.Broker
}

// KeepClients makes the edge of Clients, if there is one, resume its connections after Crash and
// Transfer.
func (n *Node) KeepClients() {
	if n.clientEdge != nil {
		n.clientEdge.closesWithMaster.Store(false)
	}
}

// AddEdge returns a new edge that the broker has admitted.
func (n *Node) AddEdge(name string) *Edge { return n.addEdge(name, false) }

func (n *Node) addEdge(name string, closesWithMaster bool) *Edge {
	e := &Edge{Edge: edge.New(n.cfg.Host(), name), Name: name, n: n}
	e.closesWithMaster.Store(closesWithMaster)
	n.edges.Lock()
	n.edges.all = append(n.edges.all, e)
	n.edges.Unlock()
	<-e.Attach()
	return e
}

func (n *Node) allEdges() []*Edge {
	n.edges.Lock()
	defer n.edges.Unlock()
	return slices.Clone(n.edges.all)
}

func (n *Node) observe(o store.Observation) {
	for _, e := range n.allEdges() {
		e.observe(o)
	}
}

// Attach opens a new relay stream. The result is closed when the edge is admitted or refused.
func (e *Edge) Attach() <-chan struct{} {
	e.Detach()
	near, far := net.Pipe()
	s, master, decided := newStream(far), e.n.Broker, make(chan struct{})
	decide := sync.OnceFunc(func() { close(decided) })
	e.mu.Lock()
	e.stream, e.offline = s, false
	e.mu.Unlock()
	e.n.serving.Go(func() { _ = master.ServeEdge(s, e.Name) }) // tests observe the end of a stream through the clients
	e.attached.Go(func() {
		defer decide()
		_ = e.Edge.Attach(e.n.ctx, near, decide)
		if e.closesWithMaster.Load() {
			e.CloseClients("there is no master")
		}
	})
	return decided
}

// Detach closes the relay stream. The edge takes no part in changes of master until Attach.
func (e *Edge) Detach() {
	e.mu.Lock()
	s := e.stream
	e.stream, e.offline = nil, true
	e.mu.Unlock()
	if s != nil {
		s.Close()
	}
	e.attached.Wait()
}

// LoseAnswers discards all that the current master sends to the edge from now on.
func (e *Edge) LoseAnswers() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stream.lossy.Store(true)
}

func (e *Edge) isOffline() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.offline
}

// Crash replaces Node.Broker with a new master, at which the edges resume their connections. Held
// proposals are lost.
func (n *Node) Crash() {
	n.t.Helper()
	n.EndTerm()
	n.BeginTerm()
	n.OpenGate()
}

// Transfer is like Crash, but hands the volatile state over first.
func (n *Node) Transfer() {
	n.t.Helper()
	n.Broker.BeginHandover(n.ctx, master.HandoverOptions{})
	if _, err := n.Broker.HandOver(n.ctx); err != nil {
		n.t.Fatal(err)
	}
	n.Crash()
}

// EndTerm is the first step of Crash. It stops the master, and the edges hold their requests.
func (n *Node) EndTerm() {
	n.Hold(false, true)
	n.Broker.Stop(broker.ErrUnknown)
	for _, e := range n.allEdges() {
		e.attached.Wait()
	}
	n.mu.Lock()
	n.mu.ended = n.cfg.MasterID
	n.mu.Unlock()
	drained := make(chan struct{})
	n.Propose(nil, false, func(store.Result, error) { close(drained) })
	<-drained
	n.Hold(false, false)
}

// BeginTerm is the second step of Crash. It starts a master with a closed gate, and attaches the
// edges.
func (n *Node) BeginTerm() {
	n.t.Helper()
	n.cfg.MasterID, n.cfg.Gated = n.cfg.MasterID+1, true
	cfg, now := n.cfg, n.cfg.Now
	if now == nil {
		now = time.Now
	}
	// Generated names are unique only if the masters see different times, also on a simulated clock.
	cfg.Now = func() time.Time { return now().Add(time.Duration(cfg.MasterID)) }
	n.Broker = n.newBroker(cfg)
	n.BecomeMaster()
	for _, e := range n.allEdges() {
		if !e.isOffline() {
			e.Attach()
		}
	}
}

// Recover is Crash, with a next master that belongs to a recovered cluster.
func (n *Node) Recover() {
	n.t.Helper()
	n.cfg.RecoveryID += "r"
	n.Crash()
}

// OpenGate is the last step of Crash.
func (n *Node) OpenGate() {
	n.t.Helper()
	var names []string
	for _, e := range n.allEdges() {
		if !e.isOffline() {
			names = append(names, e.Name)
		}
	}
	if err := n.Broker.AwaitEdges(context.WithoutCancel(n.ctx), func() []string { return names }); err != nil {
		n.t.Fatal(err)
	}
}
