package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
)

const (
	// drainTransfer limits the transfer of leadership, including the handover.
	drainTransfer = 30 * time.Second
	// drainSpread is the maximum time over which a drain spreads its disconnects.
	drainSpread = 30 * time.Second
	// drainInterval is the time between two disconnects, unless the drain has to be faster.
	drainInterval = 20 * time.Millisecond
	// drainGrace limits each of the last two steps of a drain: the wait for the disconnected clients
	// to leave, and the wait for the answers to their requests.
	drainGrace = 5 * time.Second
)

// A drainPlan has the time limits of one drain.
type drainPlan struct {
	delay    time.Duration // until the ports are closed
	transfer time.Duration // for the transfer of leadership
	spread   time.Duration // for the disconnects
	grace    time.Duration // see drainGrace
}

// operatorDrain returns the plan of a drain that an operator has requested.
func (n *Node) operatorDrain() drainPlan {
	return drainPlan{delay: n.cfg.Store.DrainDelay, transfer: drainTransfer, spread: drainSpread, grace: drainGrace}
}

// within returns a plan whose steps together take at most 90 percent of limit.
func (p drainPlan) within(limit time.Duration) drainPlan {
	return drainPlan{delay: min(p.delay, limit/5), transfer: min(p.transfer, limit/3), spread: min(p.spread, limit/5), grace: min(p.grace, limit/12)}
}

func (e *edgeRole) isDraining() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.draining
}

// setDraining requests or undoes a drain. The readiness of the node changes at once.
func (e *edgeRole) setDraining(on bool) {
	e.mu.Lock()
	changed := e.mu.draining != on
	if changed {
		e.mu.discarded, e.mu.cut = 0, 0
	}
	if changed || !e.mu.open { // otherwise the request continues a running drain, and its count
		e.relay.ResetDiscarded()
		e.cut.Store(0)
		e.mu.beforeDrain = e.n.lastTransfer.Load()
	}
	e.mu.draining = on
	e.mu.Unlock()
	if changed && !on {
		e.n.log.Info("The drain is undone: this node accepts clients again")
	}
	e.n.reportEdge()
	e.signal()
}

// drainForStop drains the node before it stops. The role loop keeps running meanwhile.
func (e *edgeRole) drainForStop(ctx context.Context) {
	n := e.n
	defer e.recordStopLoss()
	n.setStopping()
	e.setDraining(true)
	if e.ports == nil {
		return
	}
	plan := n.operatorDrain().within(n.cfg.StopTimeout)
	if e.ports.paused || !slices.ContainsFunc(n.replica.Status().Peers, canTakeClients) {
		plan.delay = 0 // the balancers have had their time, or have no other node to choose
	}
	d := drainer{edgeRole: e, plan: plan, forStop: true}
	d.run(ctx)
}

// drain runs the drain that an operator has requested.
func (e *edgeRole) drain(ctx context.Context) {
	d := drainer{edgeRole: e, plan: e.n.operatorDrain()}
	d.run(ctx)
}

// A drainer moves the clients of an edge to other nodes. It runs on the goroutine that owns the
// ports.
type drainer struct {
	*edgeRole
	plan    drainPlan
	forStop bool
}

// run returns when the ports are closed, or when the drain is interrupted; see pause.
func (d *drainer) run(ctx context.Context) {
	n := d.n
	clients := countConnections(d.ports.all)
	n.log.Info("Draining: moving the clients to other nodes", "connections", clients)
	n.replica.SetServing("")
	if clients > 0 && !d.pause(ctx, d.plan.delay) {
		return
	}
	d.ports.pause()
	if countConnections(d.ports.all) > 0 || !d.forStop { // otherwise the role loop transfers leadership next
		d.transferLeadership(ctx)
	}
	if !d.disconnectClients(ctx) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, d.plan.grace)
	defer cancel()
	const reason = "the node is drained"
	if err := d.relay.AwaitIdle(ctx); err != nil {
		n.log.Warn("The master has not answered all requests of the disconnected clients", "error", err)
		d.relay.CloseClients(reason) // before closePorts, which reports the discarded sends
	}
	d.closePorts(reason)
	n.log.Info("Drained: this node has no clients")
}

// pause waits for the given time. It returns false as soon as the drain must not continue: an
// operator has undone it, a stop has replaced it, or the ports had to be closed.
func (d *drainer) pause(ctx context.Context, period time.Duration) bool {
	stop := d.n.stopAsked
	if d.forStop {
		stop = nil
	}
	for end := time.Now().Add(period); ; {
		changed := d.n.replica.Changed()
		_, due := d.checkMaster()
		switch {
		case ctx.Err() != nil || d.ports == nil || !d.forStop && (d.n.stopRequested() || !d.isDraining()):
			return false
		case !time.Now().Before(end):
			return true
		case due.IsZero() || end.Before(due):
			due = end
		}
		d.sleep(ctx, changed, stop, due)
	}
}

// transferLeadership passes leadership on if this node is the master. The edge keeps its clients
// and resumes them at the new master. A drain continues if the transfer fails.
func (d *drainer) transferLeadership(ctx context.Context) {
	n := d.n
	if st := n.replica.Status(); st.Role == replica.Leader && slices.ContainsFunc(st.Peers, canTakeClients) {
		ctx, cancel := context.WithTimeout(ctx, d.plan.transfer)
		defer cancel()
		if d.forStop {
			ctx = acceptingLoss(ctx)
		} else { // a stop replaces this drain with a shorter one
			var release func()
			ctx, release = untilClosed(ctx, n.stopAsked, 0)
			defer release()
			if loss := n.lastingLoss(ctx); loss != "" { // it may have arisen during the delay
				n.log.Warn("The drained node remains the master", "reason", loss)
				return
			}
		}
		if err := n.transferTo(ctx, undrainedSuccessor(st.Peers), false); err != nil {
			n.log.Warn("Cannot transfer leadership during the drain", "error", err)
		}
	}
	if d.forStop && n.replica.Status().Role != replica.Leader {
		n.replica.SetUnfit("the node is stopping", forever)
	}
}

// undrainedSuccessor returns the most up-to-date slave that is not being drained. It returns "",
// which leaves the choice to the transfer, if no slave is being drained or no other is eligible.
func undrainedSuccessor(peers []replica.PeerStatus) string {
	if !slices.ContainsFunc(peers, func(p replica.PeerStatus) bool { return p.Up && p.Edge.Draining }) {
		return ""
	}
	var best replica.PeerStatus
	for _, p := range peers {
		if p.Up && !p.Edge.Draining && !p.Unfit && !p.Behind && p.Role == replica.Follower && p.Match >= best.Match {
			best = p
		}
	}
	return best.MemberName
}

// disconnectClients ends the connections one by one, and waits until the clients have left. It
// returns false if the drain is interrupted.
func (d *drainer) disconnectClients(ctx context.Context) bool {
	began, clients := time.Now(), d.ports.openConnections()
	interval := min(drainInterval, d.plan.spread/time.Duration(max(len(clients), 1)))
	if !slices.ContainsFunc(d.n.replica.Status().Peers, canTakeClients) {
		interval = 0 // no other node needs protection from the reconnects
	}
	limit := began.Add(d.plan.spread + d.plan.grace)
	var unfinished atomic.Int64
	for i, c := range clients {
		if !d.pause(ctx, time.Until(began.Add(time.Duration(i)*interval))) {
			return false
		}
		unfinished.Add(1)
		d.dismissing.Go(func() {
			defer unfinished.Add(-1)
			ctx, cancel := context.WithDeadline(ctx, limit)
			defer cancel()
			c.dismiss(ctx, d.n.peerURLs(), &d.cut)
		})
	}
	end := time.Now().Add(d.plan.grace)
	for unfinished.Load() > 0 && time.Now().Before(limit) || countConnections(d.ports.all) > 0 && time.Now().Before(end) {
		if !d.pause(ctx, drainInterval/4) {
			return false
		}
	}
	return d.pause(ctx, 0)
}
