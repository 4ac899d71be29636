package node

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/logline"
	"github.com/quorate/quorate/replica"
)

const (
	// unfitFor is how long a node stays out of elections after a promotion of its
	// own failed.
	ineligibleFor = 30 * time.Second
	// forever is how long it does so after its store failed: until a restart.
	forever = 100 * 365 * 24 * time.Hour
)

// A follower is the loop that follows the role of this node in the log.
type roleLoop struct {
	n           *Node
	master      *master
	leader      replica.ID // the master that this node follows, 0 if none
	replicas    int        // of the cluster, as last told
	outage      outage
	aloneReason string // why a node with the only copy does not serve, as last told
}

// follow runs until ctx ends or a graceful stop is complete.
func (n *Node) runRoleLoop(ctx context.Context) {
	f := roleLoop{n: n}
	defer f.outage.end()
	stop := n.stop
	for ctx.Err() == nil {
		changed := n.replica.Changed()
		f.reconcile(ctx, n.replica.Status())
		select {
		case <-changed:
		case <-f.outage.due():
		case err := <-f.connectorErr():
			f.stepDown(ctx, err)
		case err := <-n.failed:
			f.stepDown(ctx, err)
		case <-stop:
			f.shutdown(ctx)
			return
		case <-ctx.Done():
		}
	}
	f.demote(replica.Status{}, broker.ErrUnknown)
}

// turn brings the services in line with the role.
func (f *roleLoop) reconcile(ctx context.Context, st replica.Status) {
	f.logMembership(&st)
	f.outage.observe(f.n, &st)
	noMasterSince := f.n.metrics.noMasterSince(time.Now())
	f.n.metrics.observe(&st, time.Now())
	if f.master != nil {
		f.master.updateClusterClients(st.Table)
	}
	leads := st.Role == replica.Leader && st.Failed == nil && !st.Alone
	if f.master != nil && (!leads || st.Term != f.master.term) {
		f.demote(st, broker.ErrUnknown)
	}
	if leads || st.Leader == 0 || st.Leader == st.ID {
		f.stopSlave()
	} else if f.leader != st.Leader {
		f.stopSlave()
		f.leader = st.Leader
		f.n.logLine(logline.SlaveStarted)
	}
	if !leads || f.master != nil {
		return
	}
	if err := f.n.failure(); err == nil {
		f.promote(ctx, st, noMasterSince)
	} else if len(st.Peers) > 0 {
		f.stepDown(ctx, err) // its log works, so it can win: perhaps the others lack entries
	}
}

func (f *roleLoop) stopSlave() {
	if f.leader != 0 {
		f.leader = 0
		f.n.logLine(logline.SlaveStopped)
	}
}

// promote begins a reign. Where it fails, the mastership goes to another node
// and this one stays out of elections for a while, visibly.
// headless is since when there was no master.
func (f *roleLoop) promote(ctx context.Context, st replica.Status, noMasterSince time.Time) {
	n := f.n
	n.logLine(logline.Promoted)
	n.logLine(logline.MasterStarted, "tcp://"+n.replica.Address())
	began := time.Now()
	r, err := n.startMaster(ctx, st)
	n.metrics.recordPromotion(noMasterSince, time.Now(), err)
	switch {
	case err == nil:
		f.master = r
		n.driver.Announce("tcp://"+n.replica.Address(), true)
		n.log.Info("Clients are accepted", "after", time.Since(began).Round(time.Microsecond), "term", st.Term)
	case errors.Is(err, errLeadershipLost), errors.Is(err, context.Canceled):
		n.logLine(logline.Demoted)
		n.logLine(logline.MasterStopped)
	default:
		n.log.Error("The promotion failed: another node is asked to serve", "error", err, "unfit", ineligibleFor)
		f.stepDown(ctx, err)
		n.logLine(logline.Demoted)
		n.logLine(logline.MasterStopped)
	}
}

// abdicate keeps this node out of elections because it cannot serve, and hands the
// mastership on if it has it.
func (f *roleLoop) stepDown(ctx context.Context, err error) {
	n := f.n
	duration := ineligibleFor
	if n.failure() != nil {
		duration = forever
	}
	n.replica.SetUnfit(err.Error(), duration)
	if f.master == nil && n.replica.Status().Role != replica.Leader {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := n.replica.Resign(ctx); err != nil && ctx.Err() == nil {
		n.log.Warn("The mastership could not be handed over", "error", err)
	}
	f.demote(n.replica.Status(), broker.ErrUnknown)
}

// demote ends the reign, if there is one.
func (f *roleLoop) demote(st replica.Status, cause error) {
	if f.master == nil {
		return
	}
	n := f.n
	if quorumLost(st) {
		n.logLine(logline.NotEnough)
		n.log.Warn("The quorum of links is lost, and clients are cut off", "missing", missingMembers(st))
	}
	n.logLine(logline.Demoted)
	n.driver.Announce("", false)
	n.replica.SetServing("")
	f.master.stop(cause)
	f.master = nil
	n.logLine(logline.MasterStopped)
	if !n.stopRequested() && quorumLost(n.replica.Status()) { // from now on it waits for an election
		n.logLine(logline.NotEnough)
	}
}

// broken tells of a connector that broke while it served.
func (f *roleLoop) connectorErr() <-chan error {
	if f.master == nil {
		return nil
	}
	return f.master.connectorErr
}

// leave is the graceful end: the mastership goes to the best slave before the
// services stop.
func (f *roleLoop) shutdown(ctx context.Context) {
	n := f.n
	n.mu.Lock()
	n.mu.stopping = true
	n.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, max(n.cfg.StopTimeout, time.Second))
	defer cancel()
	if f.master != nil {
		f.master.networks.stop() // while what is under way can still be acknowledged
	}
	st := n.replica.Status()
	if st.Role == replica.Leader && len(st.Peers) > 0 {
		if err := n.replica.Resign(ctx); err != nil {
			n.log.Warn("Nobody took the mastership over", "error", err)
		}
	}
	f.demote(n.replica.Status(), broker.ErrUnknown)
	f.stopSlave()
}

func (n *Node) failure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.failure
}
