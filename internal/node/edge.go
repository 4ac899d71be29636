package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker/edge"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
)

// An edgeRole runs the client ports of a node with clients="all". The protocols use an
// edge.Edge, which relays their requests to the master.
//
// One goroutine keeps the relay stream attached to the current master (edge_attach.go). The
// goroutine that calls run owns the ports: it opens and closes them, and drains them
// (edge_drain.go).
type edgeRole struct {
	n     *Node
	relay *edge.Edge
	wake  chan struct{} // signals run that a field of mu has changed

	// dismissing counts the disconnects of drains. One may wait for a master until the ports are
	// closed, so run waits for them only at its end.
	dismissing sync.WaitGroup

	cut atomic.Int64 // the drain's duplex.Departure.Cut

	// These fields belong to run.
	ports   *connectorSet // nil while the ports are closed
	lostAt  time.Time     // when the edge lost its master; zero while it has one
	retryAt time.Time     // when to try again to open the ports

	mu struct {
		sync.Mutex
		admittedBy leadership // zero while no master has admitted the relay stream
		detached   error      // why the last attempt to attach has ended
		open       bool       // ports is not nil
		draining   bool       // a drain or a stop was requested
		checks     int        // drain requests that are being checked; see confirmStaying

		beforeDrain *console.Handover // the last transfer before the drain
		reported    int64             // the part of relay.Discarded that the report of the stop has
		discarded   int64             // the loss of the finished drain
		cut         int64             // the senders that it has interrupted; see console.Handover.Cut
	}
}

// newEdge returns the edge of this node. It must be called before the replica runs, because the
// edge has to observe every entry that the store applies.
func (n *Node) newEdge() *edgeRole {
	cfg := n.running.Load().messaging
	if n.guard.Load() != nil {
		cfg.Access, cfg.LoggedIn = n.guard.Load, n.loggedIn
	}
	cfg.Logger, cfg.Now = n.log, n.env.Now
	e := &edgeRole{n: n, relay: edge.New(cfg.Host(), n.cfg.Store.MemberName()), wake: make(chan struct{}, 1)}
	n.store.SetObserver(e.relay.Observe)
	return e
}

// run serves clients until ctx is done. When a stop is requested, it drains the ports and then lets
// the node stop.
func (e *edgeRole) run(ctx context.Context) error {
	n := e.n
	var attaching sync.WaitGroup
	defer attaching.Wait()
	attaching.Go(func() { e.followMaster(ctx) })
	for ctx.Err() == nil && !n.stopRequested() {
		changed := n.replica.Changed()
		due := e.reconcile(ctx)
		e.sleep(ctx, changed, n.stopAsked, due)
	}
	if ctx.Err() == nil {
		e.drainForStop(ctx)
		defer n.stopServices()
	}
	e.closePorts("the node is stopping")
	e.dismissing.Wait()
	return nil
}

// reconcile opens, closes or drains the ports. It returns the time at which it has to run again
// even without an event, or zero.
func (e *edgeRole) reconcile(ctx context.Context) (due time.Time) {
	served, due := e.checkMaster()
	switch draining := e.isDraining(); {
	case draining && e.ports != nil:
		e.drain(ctx)
		e.resumePorts()
		return time.Now()
	case served && !draining && e.ports == nil:
		return e.openPorts(ctx)
	}
	return due
}

// transferHold extends holdClients while the successor of a planned transfer starts. It may have many messages
// to import, including those that a disconnect would discard. A client of a lagging node must still
// have time to reconnect within the 30 seconds for which the successor promises it its backlog.
const transferHold = 15 * time.Second

// checkMaster reports whether the current master has admitted the edge. It closes the ports if the
// node has failed, or has been without a master for holdClients. If they stay open without a
// master, due is the end of that time.
func (e *edgeRole) checkMaster() (served bool, due time.Time) {
	n := e.n
	st := n.replica.Status()
	why := e.whyUnserved(&st)
	switch {
	case why == "":
		e.lostAt = time.Time{}
	case e.lostAt.IsZero():
		e.lostAt = time.Now()
	}
	if e.ports == nil {
		return why == "", time.Time{}
	}
	e.ports.updateClusterClients(st.Table)
	hold := n.cfg.Store.HoldClients
	switch {
	case why == "":
		return true, time.Time{}
	case n.hasFailed(&st), e.lacksLogins(), n.checkProtections() != nil:
		n.log.Warn("Closing the client ports and connections: " + why)
	case time.Since(e.lostAt) < hold:
		return false, e.lostAt.Add(hold)
	case time.Since(e.lostAt) < transferHold && e.awaitsSuccessor(&st):
		return false, e.lostAt.Add(transferHold)
	default:
		n.log.Warn("Closing the client ports and connections: "+why, "holdClients", hold)
	}
	e.closePorts(why)
	return false, time.Time{}
}

func (e *edgeRole) awaitsSuccessor(st *replica.Status) bool {
	return st.Leader != 0 && e.relay.InTransfer()
}

// lacksLogins reports whether the master serves only nodes that authenticate their clients, unlike this one.
func (e *edgeRole) lacksLogins() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return errors.Is(e.mu.detached, relaywire.ErrNeedsLogins)
}

// whyUnserved returns the reason why no master serves the edge's clients, or "".
func (e *edgeRole) whyUnserved(st *replica.Status) string {
	current, err := e.n.masterForEdge(st)
	if err != nil {
		return err.Error()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.mu.admittedBy == current:
		return ""
	case e.mu.detached != nil:
		return fmt.Sprintf("this node is not attached to the master %s: %v", masterOf(st), e.mu.detached)
	}
	return "this node is not attached to the master " + masterOf(st) + " yet"
}

// sleep waits for an event, or until due if it is not zero.
func (e *edgeRole) sleep(ctx context.Context, changed, stop <-chan struct{}, due time.Time) {
	var late <-chan time.Time
	if !due.IsZero() {
		t := time.NewTimer(time.Until(due))
		defer t.Stop()
		late = t.C
	}
	var failed <-chan error
	if e.ports != nil {
		failed = e.ports.failed
	}
	select {
	case err := <-failed:
		e.closePorts(err.Error())
		e.notePortProblem(err)
	case <-changed:
	case <-e.wake:
	case <-late:
	case <-stop:
	case <-ctx.Done():
	}
}

// signal wakes run.
func (e *edgeRole) signal() {
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// openPorts opens the client ports. If it cannot, it returns the time of the next attempt. The node
// stays eligible for election, because a master serves the other nodes without ports of its own.
func (e *edgeRole) openPorts(ctx context.Context) (retryAt time.Time) {
	n := e.n
	if time.Now().Before(e.retryAt) {
		return e.retryAt
	}
	untilStop, release := untilClosed(ctx, n.stopAsked, 0)
	n.awaitPermissions(untilStop)
	release()
	if n.stopRequested() {
		return time.Time{}
	}
	ports := n.newConnectorSet(e.relay, e.relay.Leased)
	ports.ofEdge = true
	if err := ports.listen(); err != nil {
		ports.close(nil)
		e.notePortProblem(err)
		return e.retryAt
	}
	n.setPortProblem("")
	n.setConnectors(ports.all)
	ports.serve(context.WithoutCancel(ctx)) // run closes the ports, after the connections of the relay
	e.setPorts(ports)
	n.log.Info("The client ports are open", "master", masterOf(new(n.replica.Status())))
	return time.Time{}
}

// resumePorts accepts clients again if a drain was undone before it had closed all connections.
func (e *edgeRole) resumePorts() {
	if e.ports == nil || e.isDraining() {
		return
	}
	if err := e.ports.resume(); err != nil {
		e.closePorts(err.Error())
		e.notePortProblem(err)
	}
}

func (e *edgeRole) notePortProblem(err error) {
	e.retryAt = time.Now().Add(portCheckInterval)
	if e.n.setPortProblem(err.Error()) {
		e.n.log.Error("This node cannot accept clients, retrying: " + err.Error())
	}
}

// closePorts closes the ports and all connections, if the ports are open.
func (e *edgeRole) closePorts(reason string) {
	n, ports := e.n, e.ports
	if ports == nil {
		return
	}
	n.replica.SetServing("")
	ports.pause() // before the status shows the ports as closed
	n.setConnectors(nil)
	e.setPorts(nil)
	e.relay.CloseClients(reason) // first, because a handler may be waiting for the master
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		ports.close(nil)
	}()
	for {
		select {
		case <-closed:
			return
		case <-time.After(lateLoginInterval):
			e.relay.CloseClients(reason)
		}
	}
}

// lateLoginInterval is the interval at which closePorts ends the logins that have reached the relay
// in the meantime. Their handlers would otherwise wait for a master.
const lateLoginInterval = 100 * time.Millisecond

func (e *edgeRole) setPorts(ports *connectorSet) {
	e.ports = ports
	e.mu.Lock()
	e.mu.open = ports != nil
	var loss console.Handover
	if e.mu.draining && !e.mu.open { // the first report of the drained node must have the count
		loss, _ = e.drainReport()
	}
	e.mu.discarded, e.mu.cut = loss.Discarded, loss.Cut
	e.mu.Unlock()
	if loss.Discarded > 0 {
		e.n.log.Warn("The drain has discarded messages", "discarded", loss.Discarded, "reason", loss.Reason)
	}
	e.n.reportEdge()
}

// hasFailed reports whether the store or the log of this node has failed.
func (n *Node) hasFailed(st *replica.Status) bool { return st.Failed != nil || n.failure() != nil }
