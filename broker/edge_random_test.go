package broker_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/message"
)

// TestEdgesRandom runs producers and consumers on three edges while the master changes. The seed
// selects the requests and the faults, but not the timing of the goroutines. It checks these rules:
//
//   - A confirmed persistent message is consumed exactly once, and a failed one never.
//   - The same holds for a non-persistent message, unless a master crashes or an edge is lost later.
//   - The only consumer of a mailbox first receives the messages of each producer in order.
//   - A connection is closed only if its edge was lost, or for a reason that the run has caused.
//   - In the end, all credit and byte budgets are restored, and neither end has any state left.
func TestEdgesRandom(t *testing.T) {
	seed.Each(t, 3, func(t *testing.T, n uint64) { // one seed in three has only transfers
		synctest.Test(t, func(t *testing.T) { newWorld(t, n).run(8) })
	})
}

// A world is one run of TestEdgesRandom.
type world struct {
	*solo.Node
	t       *testing.T
	rnd     *rand.Rand
	edges   []*solo.Edge
	actors  []*actor
	planned bool // every change of master is a transfer

	mu     sync.Mutex
	sent   map[string]*sentMessage // by message ID
	losses int                     // increases before and after each fault that may lose volatile messages
	lost   map[*solo.Edge]bool     // edges whose clients must be closed
	temp   message.Destination
}

// A sentMessage is the history of one message.
type sentMessage struct {
	producer, number int
	persistent       bool
	losses           int // world.losses at the send
	confirmed        bool
	failed           bool
	copies           map[string]*messageCopy // by mailbox
}

// A messageCopy is the history of a message in one mailbox.
type messageCopy struct {
	seen     bool
	consumed int // confirmed acknowledgements
	unknown  int // settlements that may have removed it
}

func newWorld(t *testing.T, n uint64) *world {
	w := &world{t: t, rnd: rand.New(rand.NewPCG(n, 26)), planned: n%3 == 0, sent: map[string]*sentMessage{}, lost: map[*solo.Edge]bool{}}
	w.Node = solo.Start(t, withPolicy(func(p *broker.Policy) {
		p.MaxRedeliveries, p.WindowMessages = -1, []int{3, 2000}[w.rnd.IntN(2)]
	}))
	for _, name := range []string{"a", "b", "c"} {
		w.edges = append(w.edges, w.AddEdge(name))
	}
	for _, c := range []*consumer{
		{mailbox: "single", spec: broker.Spec{Destination: queue("single")}},
		{mailbox: "shared", spec: broker.Spec{Destination: queue("shared")}},
		{mailbox: "shared", spec: broker.Spec{Destination: queue("shared")}},
		{mailbox: "selected x", spec: broker.Spec{Destination: queue("selected"), Selector: "kind = 'x'"}},
		{mailbox: "selected y", spec: broker.Spec{Destination: queue("selected"), Selector: "kind = 'y'"}},
		{mailbox: "wildcard", spec: broker.Spec{Destination: queue("wildcard.*")}},
		{mailbox: "durable", spec: broker.Spec{Destination: topic("news"), DurableName: "d"}},
		{mailbox: "live", spec: broker.Spec{Destination: topic("news")}},
		{mailbox: "temporary"},
	} {
		c.actor = w.addActor(c)
		c.transacted, c.spec.Redelivers, c.spec.Pull, c.spec.Prefetch = w.rnd.IntN(2) == 0, w.rnd.IntN(2) == 0, w.rnd.IntN(4) == 0, 1+w.rnd.IntN(12)
	}
	for range 3 {
		p := new(producer)
		p.actor = w.addActor(p)
	}
	return w
}

func (w *world) run(faults int) {
	var running sync.WaitGroup
	for _, a := range w.actors {
		running.Go(a.run)
	}
	w.t.Cleanup(func() {
		for _, a := range w.actors {
			close(a.work)
		}
		w.Hold(false, false)
		for _, e := range w.edges {
			if w.t.Failed() { // release the actors that wait for an answer
				e.CloseClients("the test has failed")
			}
		}
		if !w.t.Failed() {
			running.Wait()
		}
	})
	w.each((*actor).reconnect)
	for range faults {
		w.steps(60)
		w.fault()
	}
	w.steps(60)
	eventually(w.t, func() error {
		w.each(func(a *actor) { a.reconnect(); a.role.finish() })
		return w.checkIdle()
	})
	w.each(func(a *actor) { a.conn.Conn.Close() })
	eventually(w.t, func() error {
		err := w.Broker.CheckEmpty()
		for _, e := range w.edges {
			err = errors.Join(err, e.CheckEmpty())
		}
		return err
	})
}

// steps lets random actors make n requests. It skips an actor that is waiting for the master.
func (w *world) steps(n int) {
	for range n {
		a := w.actors[w.rnd.IntN(len(w.actors))]
		if w.rnd.IntN(4) == 0 {
			a = w.actors[len(w.actors)-1-w.rnd.IntN(3)] // a producer
		}
		select {
		case a.work <- func() { a.reconnect(); a.role.step() }:
		case <-time.After(200 * time.Microsecond):
		}
	}
}

// each calls f on the goroutine of each actor, in turn.
func (w *world) each(f func(*actor)) {
	for _, a := range w.actors {
		done := make(chan struct{})
		select {
		case a.work <- func() { f(a); close(done) }:
		case <-time.After(patience):
			w.t.Fatalf("actor %d is blocked", a.number)
		}
		await(w.t, done)
	}
}

func (w *world) countLoss() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.losses++
}

func (w *world) fault() {
	if w.planned || w.rnd.IntN(4) == 0 {
		w.t.Log("transfer")
		w.transfer()
		w.awaitAttached()
		return
	}
	w.countLoss()
	defer w.countLoss()
	defer w.awaitAttached()
	if e := w.edges[w.rnd.IntN(len(w.edges))]; w.rnd.IntN(4) == 0 {
		w.loseEdge(e)
	} else {
		w.crash(e)
	}
}

// awaitAttached waits until the master serves every actor.
func (w *world) awaitAttached() {
	w.each(func(a *actor) { <-start(a.conn.After) })
	synctest.Wait() // a dismissal follows the held requests
	w.each(func(a *actor) {
		for a.reconnect(); <-start(a.conn.After) != nil && !w.t.Failed(); a.reconnect() {
			a.conn.awaitClosed()
		}
	})
}

func (w *world) transfer() {
	w.Broker.BeginHandover(w.t.Context())
	w.steps(w.rnd.IntN(20))
	handedOver := make(outcome, 1)
	go func(b *broker.Broker) {
		_, err := b.HandOver(w.t.Context())
		handedOver <- err
	}(w.Broker)
	w.steps(w.rnd.IntN(20))
	check(w.t, await(w.t, handedOver))
	w.EndTerm()
	w.steps(w.rnd.IntN(20))
	w.BeginTerm()
	w.steps(w.rnd.IntN(20))
	w.OpenGate()
}

func (w *world) crash(slow *solo.Edge) {
	lags, holds, twice := w.rnd.IntN(3) == 0, w.rnd.IntN(2) == 0, w.rnd.IntN(3) == 0
	w.t.Logf("crash: lagging log %v, held proposals %v, second failover %v", lags, holds, twice)
	if lags {
		slow.LagLog()
	}
	w.Hold(holds, false)
	for _, e := range w.edges {
		if w.rnd.IntN(2) == 0 {
			e.LoseAnswers()
		}
	}
	w.steps(w.rnd.IntN(40))
	if w.rnd.IntN(2) == 0 {
		w.edges[w.rnd.IntN(len(w.edges))].LoseRequests()
	}
	w.steps(w.rnd.IntN(20))
	if part := w.rnd.Float64(); holds {
		w.CommitHeld(int(part * float64(w.Held()+1)))
	}
	w.steps(w.rnd.IntN(10))
	w.EndTerm()
	w.steps(w.rnd.IntN(20))
	if w.BeginTerm(); twice {
		w.steps(w.rnd.IntN(20))
		w.EndTerm()
		w.BeginTerm()
	}
	w.steps(w.rnd.IntN(10))
	slow.CatchUp(false)
	w.OpenGate()
}

// loseEdge breaks the stream of an edge within a term, or lets the edge miss the gate.
func (w *world) loseEdge(e *solo.Edge) {
	missesGate := w.rnd.IntN(2) == 0
	w.t.Logf("edge %s is lost: misses the gate %v", e.Name, missesGate)
	w.setLost(e, true)
	defer w.setLost(e, false)
	if missesGate {
		w.EndTerm()
		e.Detach()
		w.BeginTerm()
		w.OpenGate()
	} else {
		e.Detach()
	}
	w.steps(w.rnd.IntN(40))
	await(w.t, e.Attach())
	w.awaitAttached()
}

func (w *world) setLost(e *solo.Edge, lost bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lost[e] = lost
}

// checkClosed checks the reason for which the broker has closed an actor's connection.
func (w *world) checkClosed(a *actor, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c, isConsumer := a.role.(*consumer)
	switch text := err.Error(); {
	case w.lost[a.edge], strings.Contains(text, "the test has"):
	case w.planned:
		w.t.Errorf("actor %d was closed in a transfer: %v", a.number, err)
	case !isConsumer && a.mayBeRefused && strings.Contains(text, "the outcome of a request is unknown"):
	case isConsumer && (c.mailbox == "live" || c.mailbox == "temporary") && strings.Contains(text, "were lost with the previous master"):
	case isConsumer && c.mailbox == "durable" && strings.Contains(text, "in use"): // it was reopened while an acknowledgement was unanswered
	default:
		w.t.Errorf("actor %d was closed: %v", a.number, err)
	}
}

// checkIdle returns an error while a message or a request is in progress.
func (w *world) checkIdle() error {
	for _, e := range w.edges {
		if n, _ := e.Unanswered(); n > 0 {
			return fmt.Errorf("edge %s has %d unanswered requests", e.Name, n)
		}
	}
	if err := w.Broker.CheckDrained(); err != nil {
		return err
	}
	for _, a := range w.actors {
		if err := w.Broker.CheckIdle(a.conn.Conn); err != nil {
			return fmt.Errorf("actor %d: %w", a.number, err)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, m := range w.sent {
		for mailbox, c := range m.copies {
			survives := m.losses == w.losses && m.losses%2 == 0 || m.persistent && mailbox != "live" && mailbox != "temporary"
			switch {
			case m.failed && c.seen:
				w.t.Errorf("%s has failed, but was delivered from %s", id, mailbox)
			case m.confirmed && survives && c.consumed+c.unknown == 0:
				return fmt.Errorf("%s (%+v) was not consumed from %s (%+v)", id, *m, mailbox, *c)
			}
		}
	}
	return nil
}
