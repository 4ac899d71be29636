package node

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/cluster/replica"
)

const (
	// ineligibleFor is how long a node is ineligible for election after a failed promotion.
	ineligibleFor = 30 * time.Second
	// forever is how long a node is ineligible after a store failure: in effect, until it restarts.
	forever = 100 * 365 * 24 * time.Hour
)

// A roleLoop starts and stops services as the raft role of this node changes.
type roleLoop struct {
	n           *Node
	master      *masterRole
	leader      replica.ID // current master if this node is a slave, otherwise 0
	replicas    int        // cluster size that was last logged
	outage      outage
	aloneReason string // result of whyAlone that was last logged

	recheck <-chan time.Time // not nil while this node leads without a required protection
}

// runRoleLoop runs until ctx is done or a graceful stop is complete.
func (n *Node) runRoleLoop(ctx context.Context) {
	f := roleLoop{n: n}
	defer f.outage.end()
	stop := n.stop
	spare, cancel := untilClosed(ctx, n.stopAsked, n.quorumWait())
	defer cancel()
	for ctx.Err() == nil {
		changed := n.replica.Changed()
		f.reconcile(ctx, n.replica.Status())
		select {
		case <-changed:
		case <-f.outage.due():
		case <-f.recheck:
		case err := <-f.connectorErr():
			f.stepDown(ctx, err)
		case err := <-n.failed:
			f.stepDown(ctx, err)
		case request := <-n.transfers:
			f.transfer(ctx, request)
		case <-stop:
			f.shutdown(ctx)
			n.keepQuorum(spare)
			f.stopSlave()
			return
		case <-ctx.Done():
		}
	}
	f.demote(replica.Status{}, broker.ErrUnknown)
}

// reconcile starts or stops services to match the role in st.
func (f *roleLoop) reconcile(ctx context.Context, st replica.Status) {
	f.logMembership(&st)
	f.outage.observe(f.n, &st)
	noMasterSince := f.n.metrics.noMasterSince(time.Now())
	f.n.metrics.observe(&st, time.Now())
	if f.master != nil && f.master.connectors != nil {
		f.master.connectors.updateClusterClients(st.Table)
	}
	leads := st.Role == replica.Leader && st.Failed == nil && !st.Alone
	if f.master != nil && (!leads || st.Term != f.master.term) {
		f.demote(st, broker.ErrUnknown)
	}
	f.recheck = nil
	if leads || st.Leader == 0 || st.Leader == st.ID {
		f.stopSlave()
	} else if f.leader != st.Leader {
		f.stopSlave()
		f.leader = st.Leader
		f.n.logLine(logging.SlaveStarted)
	}
	if leads && f.n.checkProtections() != nil {
		f.demote(st, broker.ErrUnknown)
		f.n.leaveToProtected(ctx, &st)
		f.recheck = time.After(protectionPeriod)
		return
	}
	if !leads || f.master != nil {
		return
	}
	if err := f.n.failure(); err == nil {
		f.promote(ctx, st, noMasterSince)
	} else if len(st.Peers) > 0 {
		f.stepDown(ctx, err) // a node with a failed store can still win an election, for example if the others lack entries
	}
}

func (f *roleLoop) stopSlave() {
	if f.leader != 0 {
		f.leader = 0
		f.n.logLine(logging.SlaveStopped)
	}
}

// promote starts a term as master. If the promotion fails, this node transfers leadership and is
// ineligible for a while, which the status shows. The argument noMasterSince is the time at which
// the previous master was lost.
func (f *roleLoop) promote(ctx context.Context, st replica.Status, noMasterSince time.Time) {
	n := f.n
	n.logLine(logging.Promoted)
	n.logLine(logging.MasterStarted, "tcp://"+n.replica.Address())
	began := time.Now()
	r, err := n.startMaster(ctx, st)
	if err == nil {
		if downtime, changed := n.recordFailover(&st); changed {
			noMasterSince = time.Now().Add(-downtime)
		}
	}
	n.metrics.recordPromotion(noMasterSince, time.Now(), err)
	switch {
	case err == nil:
		f.master = r
		n.announcePreference()
		n.driver.Announce("tcp://"+n.replica.Address(), true)
		n.log.Info("Clients are accepted", "after", time.Since(began).Round(time.Microsecond), "term", st.Term)
	case errors.Is(err, errUnprotected):
		f.recheck = time.After(0)
		fallthrough
	case errors.Is(err, errLeadershipLost), errors.Is(err, context.Canceled):
		n.logLine(logging.Demoted)
		n.logLine(logging.MasterStopped)
	default:
		n.log.Error("The promotion failed: transferring leadership to another node", "error", err, "unfit", ineligibleFor)
		f.stepDown(ctx, err)
		n.logLine(logging.Demoted)
		n.logLine(logging.MasterStopped)
	}
}

// stepDown makes this node ineligible for election because of err. If the node is the leader,
// stepDown also transfers leadership.
func (f *roleLoop) stepDown(ctx context.Context, err error) {
	n := f.n
	duration := ineligibleFor
	if n.failure() != nil {
		duration = forever
	} else if f.master != nil && n.replica.CanTransfer(0) == nil {
		f.master.passOn(ctx)
	}
	n.replica.SetUnfit(err.Error(), duration)
	if f.master == nil && n.replica.Status().Role != replica.Leader {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(5*time.Second))
	defer cancel()
	if err := n.replica.Resign(ctx); err != nil && ctx.Err() == nil {
		n.log.Warn("Cannot transfer leadership", "error", err)
	}
	f.demote(n.replica.Status(), broker.ErrUnknown)
}

// demote ends the current term as master, if any.
func (f *roleLoop) demote(st replica.Status, cause error) {
	if f.master == nil {
		return
	}
	n := f.n
	if quorumLost(st) {
		n.logLine(logging.NotEnough)
		effect := "disconnecting all clients"
		if n.edge.Load() != nil {
			effect = "holding the clients until there is a master or holdClients has passed"
		}
		n.log.Warn("Lost the quorum: "+effect, "missing", missingMembers(st))
	}
	n.logLine(logging.Demoted)
	n.driver.Announce("", false)
	if f.master.connectors != nil {
		n.replica.SetServing("")
	}
	f.master.stop(cause)
	f.master = nil
	n.logLine(logging.MasterStopped)
	if !n.stopRequested() && quorumLost(n.replica.Status()) { // the node now waits for an election
		n.logLine(logging.NotEnough)
	}
}

// connectorErr returns the channel that reports a failed connector, or nil if no connector
// belongs to a term as master.
func (f *roleLoop) connectorErr() <-chan error {
	if f.master == nil || f.master.connectors == nil {
		return nil
	}
	return f.master.connectors.failed
}

// shutdown performs a graceful stop. It transfers leadership to the best slave before it stops the
// services.
func (f *roleLoop) shutdown(ctx context.Context) {
	n := f.n
	n.setStopping()
	ctx, cancel := context.WithTimeout(ctx, max(n.cfg.StopTimeout, time.Second))
	defer cancel()
	if f.master != nil {
		f.master.stopBridgesAndExpiry() // stop the bridges first, while their messages in flight can still be acknowledged
	}
	term := n.replica.Status().Term
	electing := f.resign(ctx)
	f.demote(n.replica.Status(), broker.ErrUnknown)
	if electing {
		n.outlastElection(ctx)
		_ = n.checkReceipt(ctx, term) // the report of the stop has the loss
	}
}

// setStopping makes the status show that the node is stopping.
func (n *Node) setStopping() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.stopping = true
}

func (n *Node) failure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.failure
}
