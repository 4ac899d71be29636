package master

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// An edgeGate holds a new master back until the edges have resumed their connections. While the
// gate is closed, the master dispatches nothing and executes no request.
type edgeGate struct {
	master  *master
	open    atomic.Bool
	opened  chan struct{} // closed when open is set
	since   time.Time     // when it was set
	arrival chan struct{} // signals that an edge was added to waiting

	mu      sync.Mutex
	sealed  bool // the list of resuming edges is final
	waiting []*relay
}

func (g *edgeGate) init(ms *master) {
	g.master, g.opened, g.arrival = ms, make(chan struct{}), make(chan struct{}, 1)
	if !ms.cfg.Gated {
		g.sealed, g.since = true, time.Now()
		g.open.Store(true)
		close(g.opened)
	}
}

// join adds an edge to those that resume. It reports false if the edge is too late.
func (g *edgeGate) join(rl *relay) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sealed {
		return false
	}
	g.waiting = append(g.waiting, rl)
	select {
	case g.arrival <- struct{}{}:
	default:
	}
	return true
}

// missing returns the nodes whose edges have not joined.
func (g *edgeGate) missing(nodes []string) []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool {
		return slices.ContainsFunc(g.waiting, func(rl *relay) bool { return rl.node == node })
	})
}

// seal returns the edges that have joined, and refuses all later ones.
func (g *edgeGate) seal() []*relay {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := g.waiting
	g.sealed, g.waiting = true, nil
	return all
}

// openFor returns the time for which clients have been able to return to this master.
func (g *edgeGate) openFor(now time.Time) time.Duration {
	if !g.open.Load() {
		return 0
	}
	return now.Sub(g.since)
}

// await waits until the gate is open. It reports false if ctx ends first.
func (g *edgeGate) await(ctx context.Context) bool {
	if g.open.Load() {
		return true
	}
	select {
	case <-g.opened:
		return true
	case <-ctx.Done():
		return false
	}
}

// AwaitEdges opens the gate of a broker with Config.Gated. It first waits for the edges of the nodes
// that expected returns, for at most two seconds, and restores their connections. An edge that
// arrives later must close its clients. After an error, the caller must stop the broker.
func (b *Broker) AwaitEdges(ctx context.Context, expected func() []string) error {
	ms := b.current()
	switch {
	case ms == nil:
		return broker.NotServing()
	case ms.edgeGate.open.Load():
		return nil
	}
	if err := ms.edgeGate.collect(ctx, expected); err != nil {
		return err
	}
	edges := ms.edgeGate.seal()
	if err := ms.restoreWithNotes("resume", func() error { return ms.relays.restore(edges) }); err != nil {
		return err
	}
	var batch store.Batch
	for _, rl := range edges {
		batch.Tag(store.Tag{Owner: relaywire.TagAdmitted, Number: rl.session})
	}
	batch.Tag(store.Tag{Owner: relaywire.TagOpened, Number: ms.cfg.MasterID})
	if _, err := ms.proposeAndWait(ctx, "admit the edges", &batch, nil); err != nil {
		return err
	}
	for _, rl := range edges {
		rl.out.Add(relaywire.FrameAdmitted, nil, nil)
	}
	ms.edgeGate.since = time.Now()
	ms.edgeGate.open.Store(true)
	close(ms.edgeGate.opened)
	for _, s := range ms.shards {
		s.inbox.post(event{kind: evFunc, call: func() {}}) // a dispatch follows each event
	}
	return nil
}

// gatePoll is the time between two checks of which edges are still expected.
const gatePoll = 5 * time.Millisecond

// collect waits until the expected edges have joined, or until relaywire.GateTimeout has passed.
func (g *edgeGate) collect(ctx context.Context, expected func() []string) error {
	timeout, poll := time.NewTimer(timing.Timeout(relaywire.GateTimeout)), time.NewTicker(gatePoll)
	defer timeout.Stop()
	defer poll.Stop()
	for {
		missing := g.missing(expected())
		if len(missing) == 0 {
			return nil
		}
		select {
		case <-g.arrival:
		case <-poll.C:
		case <-timeout.C:
			g.master.cfg.Logger.Warn("Serving without the client connections of nodes that did not resume them in time", "nodes", missing, "waited", relaywire.GateTimeout)
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-g.master.ctx.Done():
			return errors.Join(broker.NotServing(), g.master.ctx.Err())
		}
	}
}
