package master

import (
	"context"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

const (
	// freezeGrace is how long a blocked request may continue in a handover before it is canceled.
	freezeGrace = 50 * time.Millisecond
	// freezeLogWait limits the time that the round trips through the log add to freezeGrace.
	freezeLogWait = 500 * time.Millisecond
	// freezeLimit limits the wait for a request that ignores its cancellation, such as a hung read. The node cannot
	// detect that stall, because the round trips advance the log.
	freezeLimit = 30 * time.Second
	// freezeReply is how long a handover waits for an edge to read the end of the stream.
	freezeReply = 500 * time.Millisecond
	// freezePatience replaces freezeReply if a backlog depends on the edge. It is below relaywire.Silence.
	freezePatience = 2 * time.Second
	freezePoll     = time.Millisecond
)

// freeze prepares the relayed connections for a handover. The relays stop executing requests
// and answer those that they have started. Each edge then learns that its other requests were not
// executed, so it repeats all of them at the next master, including non-persistent sends. The
// connections keep their subscriptions and deliveries until Stop. Dispatch must have stopped.
func (rs *relays) freeze(ctx context.Context) {
	rs.mu.Lock()
	rs.closed = true
	rs.mu.Unlock()
	var frozen sync.WaitGroup
	all := rs.list()
	for _, rl := range all {
		rl.frozen.Store(true) // all at once, because a login on one relay may depend on another relay
	}
	patience, replies := freezePatience, map[*relay]time.Duration{}
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/4) // the export needs the rest
	}
	for rc := range rs.master.handover.fragileConns() {
		replies[rc.rl] = patience
	}
	for _, rl := range all {
		frozen.Go(func() { rl.freeze(ctx, max(freezeReply, replies[rl])) })
	}
	frozen.Wait()
}

// edgeFrozen reports whether a handover has stopped the requests of a relayed connection.
func (c *localConn) edgeFrozen() bool {
	rc, ok := c.Outlet.(*relayConn)
	return ok && rc.rl.frozen.Load()
}

// awaitLogged waits for two round trips through the log, so that a slow disk or a distant majority
// does not make a running request look blocked.
func (rs *relays) awaitLogged(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, freezeLogWait)
	defer cancel()
	if rs.master.syncLog(ctx) == nil {
		_ = rs.master.syncLog(ctx) // the export reports a failure of the log
	}
}

func (rl *relay) freeze(ctx context.Context, reply time.Duration) {
	silent := true
	defer func() { rl.silent.Store(silent) }()
	conns := rl.connections()
	for _, rc := range conns {
		rc.stop()
	}
	poll, grace, limit := time.NewTicker(freezePoll), time.After(freezeGrace), time.After(timing.Timeout(freezeLimit))
	defer poll.Stop()
	for rl.active.Load() > 0 {
		select {
		case <-poll.C:
		case <-grace:
			rl.master.relays.awaitLogged(ctx)
			for _, rc := range conns {
				rc.cancelBlocked()
			}
			for _, c := range rl.master.conns.list() { // the prepare of an XA branch waits on the connection that began the branch
				if c.relayed() && c.admitting.Load() > 0 {
					c.Cancel()
				}
			}
			grace = time.After(freezeGrace) // a request may block only later
		case <-limit:
			rl.master.cfg.Logger.Warn("A request does not end during the transfer: the latest non-persistent messages of the node's clients may be lost", "node", rl.node)
			return
		case <-ctx.Done():
			return
		case <-rl.ctx.Done():
			return
		}
	}
	rl.mu.Lock()
	rl.out.Add(relaywire.FrameHandedOver, nil, relaywire.Encode(rl.canceled))
	rl.mu.Unlock()
	select { // an edge that learns of the next master first would abandon the unread rest of the stream
	case <-rl.informed:
		silent = false
	case <-time.After(timing.Timeout(reply)):
		rl.master.cfg.Logger.Warn("A node does not answer during the transfer: the latest non-persistent messages of its clients may be lost", "node", rl.node)
	case <-ctx.Done():
	case <-rl.ctx.Done():
	}
}
