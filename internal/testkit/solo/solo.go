// Package solo runs a broker with an in-memory store and a single-node log, for protocol tests. A
// test can delay proposals or make them fail. [Test] runs a test in virtual time, both directly and
// through an edge.
package solo

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memnet"
)

// A Node is a broker with its log.
type Node struct {
	Broker *master.Broker
	Store  *store.Store
	Holes  atomic.Int32 // the number of damaged messages that the store reports to the broker

	t          testing.TB
	cfg        master.Config
	clientEdge *Edge // nil if the clients connect directly
	ctx        context.Context
	cancel     context.CancelFunc
	serving    sync.WaitGroup
	done       chan struct{} // closed when the apply goroutine has exited
	wake       sync.Cond
	mu         struct {
		sync.Mutex
		waiting []proposal
		entries map[wal.Index]entry
		last    wal.Index
		term    uint64
		ended   uint64 // MasterID of the last master that EndTerm has stopped
		held    bool
		allowed int // held proposals that are applied anyway; see CommitHeld
		lost    bool
		closed  bool
	}
	edges struct {
		sync.Mutex
		all []*Edge
	}
	open struct {
		sync.Mutex
		conns    []net.Conn                 // accepted from the network since the last Cut
		handlers map[net.Conn]chan struct{} // each channel is closed when the handler returns
	}
}

type entry struct {
	term  uint64
	batch []byte
}

type proposal struct {
	batch []byte
	done  func(any, error)
}

// Start returns a node that serves until the test ends. All fields of cfg are optional.
func Start(t testing.TB, cfg master.Config) *Node {
	t.Helper()
	n := &Node{t: t, done: make(chan struct{})}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.wake.L = &n.mu
	n.open.handlers = make(map[net.Conn]chan struct{})
	n.mu.entries = make(map[wal.Index]entry)
	go n.apply()
	if cfg.Name == "" {
		cfg.Name = "test"
	}
	cfg.MasterID = 1
	n.cfg = cfg
	n.openStore()
	n.Broker = n.newBroker(n.cfg)
	n.Store.SetObserver(n.observe)
	n.BecomeMaster()
	if settingOf(t).throughEdge {
		n.clientEdge = n.addEdge("edge", true)
	}
	t.Cleanup(func() {
		n.checkBalances()
		n.Hold(false, true)
		n.cancel()
		n.Broker.Stop(broker.ErrUnknown)
		for _, e := range n.allEdges() {
			e.Detach()
			e.CloseClients("the test has ended")
		}
		n.serving.Wait()
		n.mu.Lock()
		n.mu.closed = true
		n.wake.Broadcast()
		n.mu.Unlock()
		<-n.done
		if err := n.Store.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func (n *Node) openStore() {
	st, err := store.Open("store", store.Options{FS: vfs.NewMem(), GenerationBodies: -1, MaxTransactionOps: settingOf(n.t).operations})
	if err != nil {
		n.t.Fatal(err)
	}
	st.SetLog(n)
	n.Store, n.cfg.Store = st, st
	n.cfg.History = history.Open("history", st, history.Options{
		FS: vfs.NewMem(), Retention: 24 * time.Hour, Now: time.Now, Logger: slog.New(slog.DiscardHandler), Filter: master.HistoryFilter,
	})
	n.cfg.History.SetLog(n)
}

// A termStore refuses the proposals of a master after EndTerm, as the store of a real node does.
type termStore struct {
	*store.Store
	log termLog
}

func (s termStore) Propose(b *store.Batch, done func(store.Result, error)) {
	s.ProposeTo(s.log, b, done)
}

func (s termStore) CountHoles() (int, error) { return int(s.log.Holes.Load()), nil }

type termLog struct {
	*Node
	master uint64
}

func (l termLog) Propose(batch []byte, _ bool, done store.Completion) {
	l.mu.Lock()
	ended := l.master <= l.mu.ended
	if !ended {
		l.mu.waiting = append(l.mu.waiting, proposal{bytes.Clone(batch), done.Finish})
		l.wake.Broadcast()
	}
	l.mu.Unlock()
	if ended {
		done.Finish(nil, store.ErrRefused)
	}
}

func (n *Node) newBroker(cfg master.Config) *master.Broker {
	cfg.Store = termStore{n.Store, termLog{n, cfg.MasterID}}
	return master.New(cfg)
}

// BecomeMaster starts a new term with this node as master, as an election does.
func (n *Node) BecomeMaster() {
	n.t.Helper()
	n.mu.Lock()
	n.mu.term++
	term := n.mu.term
	n.mu.Unlock()
	var b store.Batch
	b.BeginTerm(term, 1, 1)
	master.MarkTerm(&b, n.cfg.MasterID, n.cfg.Gated)
	applied := make(chan error, 1)
	n.Store.Propose(&b, func(_ store.Result, err error) { applied <- err })
	if err := <-applied; err != nil {
		n.t.Fatal(err)
	}
	if err := n.Broker.Start(n.ctx); err != nil {
		n.t.Fatal(err)
	}
}

// Failover ends the term as master and starts a new one. State that was only in memory is lost, and
// all connections are closed.
func (n *Node) Failover() {
	n.t.Helper()
	n.Hold(false, true)
	n.Broker.Stop(broker.ErrNotMaster)
	if n.clientEdge != nil {
		n.clientEdge.Detach()
	}
	n.stopHandlers()
	n.stopDropping()
	n.BecomeMaster()
	if n.clientEdge != nil {
		<-n.clientEdge.Attach()
	}
}

// stopDropping waits until the queued proposals have been dropped, and then lets new proposals
// commit. Otherwise a batch of the old term could commit without its predecessors.
func (n *Node) stopDropping() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for len(n.mu.waiting) > 0 && !n.mu.closed {
		n.wake.Wait()
	}
	n.mu.lost = false
}

// stopHandlers closes all connections and waits for their handlers, as a real node does when it
// steps down. Otherwise a handler of the old term could append a message that the next master
// does not load.
func (n *Node) stopHandlers() {
	n.open.Lock()
	handlers := maps.Clone(n.open.handlers)
	n.open.Unlock()
	for c := range handlers {
		c.Close()
	}
	for _, done := range handlers {
		<-done
	}
}

// Handle runs handler for an in-process connection on a goroutine of its own. Failover closes the
// connection, but Cut does not.
func (n *Node) Handle(c net.Conn, handler func(context.Context, net.Conn)) {
	done := make(chan struct{})
	n.open.Lock()
	defer n.open.Unlock()
	n.open.handlers[c] = done
	n.serving.Go(func() {
		defer close(done)
		handler(n.ctx, c)
		n.open.Lock()
		defer n.open.Unlock()
		delete(n.open.handlers, c)
	})
}

// Serve listens on a local port and runs handler for each connection in a new goroutine. It returns
// the address. Within Test, only Dial can reach the port.
func (n *Node) Serve(handler func(context.Context, net.Conn)) string {
	n.t.Helper()
	port, err := listen(n.t)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { port.Close() })
	n.serving.Go(func() {
		for {
			c, err := port.Accept()
			if err != nil {
				return
			}
			n.open.Lock()
			n.open.conns = append(n.open.conns, c)
			n.open.Unlock()
			n.Handle(memnet.LikeTCP(c), handler)
		}
	})
	return port.Addr().String()
}

// Cut closes every connection that Serve has accepted.
func (n *Node) Cut() {
	n.open.Lock()
	defer n.open.Unlock()
	for _, c := range n.open.conns {
		c.Close()
	}
	n.open.conns = nil
}

// Hold controls the handling of proposals. If held is true, they wait. If lost is true, they fail
// with store.ErrUnknown.
func (n *Node) Hold(held, lost bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.held, n.mu.lost = held, lost
	n.wake.Broadcast()
}

// Propose queues a batch. It is part of the store's log interface.
func (n *Node) Propose(batch []byte, _ bool, done store.Completion) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.waiting = append(n.mu.waiting, proposal{bytes.Clone(batch), done.Finish})
	n.wake.Broadcast()
}

// Entry returns the data of an entry. It is part of the store's log interface.
func (n *Node) Entry(i wal.Index) ([]byte, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.entries[i].batch, nil
}

// apply applies proposals in order until the node is closed.
func (n *Node) apply() {
	defer close(n.done)
	for {
		n.mu.Lock()
		for !n.mu.closed && (len(n.mu.waiting) == 0 || n.mu.held && n.mu.allowed == 0) {
			n.wake.Wait()
		}
		if n.mu.closed {
			n.mu.Unlock()
			return
		}
		p, lost, term := n.mu.waiting[0], n.mu.lost, max(n.mu.term, 1)
		n.mu.waiting, n.mu.allowed = n.mu.waiting[1:], max(n.mu.allowed-1, 0)
		if lost {
			n.wake.Broadcast() // stopDropping waits for an empty queue
			n.mu.Unlock()
			p.done(nil, store.ErrUnknown)
			continue
		}
		n.mu.last++
		i := n.mu.last
		n.mu.entries[i] = entry{term, p.batch}
		n.mu.Unlock()
		result := n.Store.Apply(i, term, 0, p.batch)
		n.Store.Settle(i, term, nil)
		p.done(result, nil)
	}
}

// WantLoggedLimit checks that a protocol reports a login beyond maxConnectionsPerUser to the operator. The function login
// logs the same user in at each call, and waits for the answer.
func WantLoggedLimit(t *testing.T, serve func(context.Context, net.Conn, broker.Broker), login func(address, client string)) {
	t.Helper()
	n := Start(t, master.Config{Limits: master.Limits{Quotas: &limits.Quotas{UserConnections: limits.PerUser{Default: 1}}}})
	faults := make(chan error, 10)
	address := n.Serve(func(ctx context.Context, conn net.Conn) { serve(ctx, faultConn{conn, faults}, n.Clients()) })
	login(address, "a")
	login(address, "b")
	if len(faults) != 1 || !strings.Contains((<-faults).Error(), "maxConnectionsPerUser") {
		t.Error("the log does not name the limit once")
	}
}

type faultConn struct {
	net.Conn
	faults chan error
}

func (c faultConn) Fault(err error) { c.faults <- err }

// Idle is the broker.Outlet of a client that ignores its deliveries and its disconnection.
type Idle struct{}

// Deliver implements broker.Outlet.
func (Idle) Deliver(*broker.Delivery) {}

// Close implements broker.Outlet.
func (Idle) Close(error) {}
