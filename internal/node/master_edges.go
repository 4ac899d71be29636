package node

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	// streamRelay is the kind of the stream from an edge to the master.
	streamRelay = "relay"
	// edgeExpiry is the time without a frame after which a new master does not wait for a peer's edge. It is the
	// edge's lease plus the time between two reports, so a paused edge can no longer write an old delivery.
	edgeExpiry = 1100 * time.Millisecond
	// edgeSilence is the time without a frame after which a transfer expects to lose a peer's edge.
	edgeSilence = 500 * time.Millisecond
	// catchUpTimeout limits awaitCatchUp, during which no client is served.
	catchUpTimeout = 20 * time.Second
	// brokerStartTimeout is how long a relay stream waits for the broker of a new master.
	brokerStartTimeout = 10 * time.Second
)

// acceptsEdges reports whether this node, as master, serves the edges of other nodes.
func (n *Node) acceptsEdges() bool { return n.cfg.Store.Election != config.Alone }

// streamHandlers returns the handlers for the streams that other nodes open.
func (n *Node) streamHandlers() map[string]replica.StreamHandler {
	handlers := map[string]replica.StreamHandler{streamVerify: n.serveVerify, streamRepair: replica.Serve(n.answerRepair), streamIntact: replica.Serve(n.confirmIntact)}
	if n.cfg.Store.Election != config.Alone {
		handlers[streamManage], handlers[streamHistory] = n.newManagement(), n.serveHistory
		handlers[streamRelay], handlers[streamDrain] = n.unlessOpen(n.serveRelay), n.unlessOpen(n.serveDrain)
		handlers[streamStaying], handlers[streamDiscard] = replica.Serve(n.confirmStaying), replica.Serve(n.confirmDiscard)
	}
	return handlers
}

// An edgePlan says how one term as master treats edges.
type edgePlan struct {
	masterID uint64 // see master.Config.MasterID; 0 if the master serves no edge
	gated    bool   // an edge may have connections to resume
}

func (n *Node) planEdges(st *replica.Status) edgePlan {
	own := n.edge.Load() != nil
	if !own && !n.acceptsEdges() {
		return edgePlan{}
	}
	others := slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return p.Up && p.Edge.Runs })
	return edgePlan{masterID: 1 + rand.Uint64N(math.MaxUint64), gated: own || others}
}

// expectedEdges returns the members whose edges a new master waits for. It omits an edge that holds
// no connections to resume, because that node may need a long time to catch up.
func expectedEdges(st *replica.Status, own bool) (members []string) {
	if own {
		members = append(members, st.MemberName)
	}
	for _, p := range st.Peers {
		if p.Up && p.Heard < timing.Timeout(edgeExpiry) && p.Edge.Admitted {
			members = append(members, p.MemberName)
		}
	}
	return members
}

// admitEdges lets the edges reach the started broker. A gated master then waits until they have
// resumed their connections.
func (r *masterRole) admitEdges(ctx context.Context) error {
	n := r.n
	if r.edges.masterID == 0 {
		return nil
	}
	n.setRelayMaster(r)
	if !r.edges.gated {
		return nil
	}
	ctx, cancel := untilClosed(ctx, n.stop, promotionGrace)
	defer cancel()
	return r.broker.AwaitEdges(ctx, func() []string {
		st := n.replica.Status()
		return expectedEdges(&st, n.edge.Load() != nil)
	})
}

// untilClosed returns a context that is also canceled when c has been closed for the grace period.
func untilClosed(ctx context.Context, c <-chan struct{}, grace time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-c:
			_ = timing.Sleep(ctx, grace) // an error means that ctx has ended
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel()
		<-done
	}
}

// setRelayMaster sets the master that serves new relay streams, or none.
func (n *Node) setRelayMaster(r *masterRole) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.relayMaster = r
	if n.mu.relayChanged != nil {
		close(n.mu.relayChanged)
		n.mu.relayChanged = nil
	}
}

// relayMaster returns the master that serves new relay streams, or nil. The channel is closed at
// the next change.
func (n *Node) relayMaster() (*masterRole, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.relayChanged == nil {
		n.mu.relayChanged = make(chan struct{})
	}
	return n.mu.relayMaster, n.mu.relayChanged
}

var (
	errNotLeader     = errors.New("this node is not the master")
	errBrokerTimeout = errors.New("the broker of this node has not started")
)

// awaitRelayBroker returns the broker of the current term. An edge learns of a new leader before
// the leader has started its broker, so awaitRelayBroker waits for the start.
func (n *Node) awaitRelayBroker(ctx context.Context) (*master.Broker, error) {
	late := time.NewTimer(timing.Timeout(brokerStartTimeout))
	defer late.Stop()
	for {
		changed := n.replica.Changed()
		r, started := n.relayMaster()
		switch st := n.replica.Status(); {
		case st.Role != replica.Leader:
			return nil, errNotLeader
		case r != nil && r.term == st.Term:
			return r.broker, nil
		}
		select {
		case <-changed:
		case <-started:
		case <-late.C:
			return nil, errBrokerTimeout
		case <-n.halted:
			return nil, errNotLeader
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// serveRelay serves the relay stream of another node's edge.
func (n *Node) serveRelay(member string, stream net.Conn) {
	b, err := n.awaitRelayBroker(context.Background())
	if err == nil {
		err = b.ServeEdge(stream, member)
	}
	n.log.Debug("Relay stream ended", "node", member, "error", err)
}

// awaitCatchUp waits until the slaves with backlogs have the log so far, because the next master waits only briefly for
// their edges. It returns the number of messages at the slaves that are still behind or silent.
func awaitCatchUp(ctx context.Context, status func() replica.Status, backlogs map[string]int64) int64 {
	const stall, poll = 2 * time.Second, 5 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(catchUpTimeout))
	defer cancel()
	end := status().Applied
	for last, moved := end, time.Now(); ; {
		var late int64
		var missing wal.Index
		for _, p := range status().Peers {
			if n := backlogs[p.MemberName]; n > 0 && (p.Match < end || !p.Up || p.Heard >= timing.Timeout(edgeSilence)) {
				late, missing = late+n, missing+end-min(p.Match, end)
			}
		}
		if missing != last {
			last, moved = missing, time.Now()
		}
		if late == 0 || time.Since(moved) >= timing.Timeout(stall) || timing.Sleep(ctx, poll) != nil {
			return late
		}
	}
}
