package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
)

const (
	// transferTimeout limits the wait for an eligible successor, and the wait for the new master
	// after this node has stepped down.
	transferTimeout = 10 * time.Second
	// The limits of the steps of a handover. A shorter deadline of the caller reduces them.
	settleTimeout  = 2 * time.Second  // for the acknowledgements of delivered messages
	dismissTimeout = 4 * time.Second  // for the disconnect of the clients
	exportTimeout  = 10 * time.Second // for writing the volatile state to the log
	// exportStall replaces exportTimeout in a lossless transfer. It limits the time without an applied log entry.
	exportStall = time.Minute
	// backlogTimeout limits the wait for consumers to take the messages that a transfer would discard.
	backlogTimeout = time.Second
)

// A transferRequest asks the role loop for a planned transfer.
type transferRequest struct {
	to       replica.ID // 0: the best slave
	deadline time.Time  // zero: none; the export of a lossless transfer ignores it
	done     chan error

	byOperator bool // an operator asked for it, so leadership must not return to a preferred node by itself
	lossless   bool // the caller has checked that no backlog would be discarded; the request fails if one was
}

// Transfer performs a planned transfer of leadership to the named member, or to the best slave if to
// is empty. It passes the volatile state on, and returns nil once another node is master. If no
// other node can take over, this node remains master and its clients stay connected. Status has the
// report afterwards. Transfer must not be called by the role loop.
//
// Transfer honours a master.Review. Unless it is forced, it is refused while it would discard a backlog,
// and it returns an error if it has discarded one all the same.
//
// If this node is the preferred master, the preference is suspended until the node restarts or
// becomes master again.
func (n *Node) Transfer(ctx context.Context, to string) error { return n.transferTo(ctx, to, true) }

// acceptingLoss returns the context of a transfer that must happen even if it discards a backlog.
func acceptingLoss(ctx context.Context) context.Context {
	return master.WithReview(ctx, &master.Review{Force: true})
}

// transferTo implements Transfer. The node's own transfers do not suspend the preference, and their
// callers check transferLoss or use acceptingLoss.
func (n *Node) transferTo(ctx context.Context, to string, byOperator bool) error {
	target, err := n.awaitCandidate(ctx, to)
	if err == nil && byOperator {
		err = n.reviewTransfer(ctx)
	}
	if err != nil {
		return err
	}
	request := transferRequest{to: target, done: make(chan error, 1), byOperator: byOperator, lossless: !master.ReviewOf(ctx).Force}
	request.deadline, _ = ctx.Deadline()
	term := n.replica.Status().Term
	select {
	case n.transfers <- request:
	case <-n.stop:
		return errors.New("this node is stopping")
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err = <-request.done:
	case <-ctx.Done():
		err = fmt.Errorf("the transfer has not finished yet: %w", ctx.Err())
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(transferTimeout))
	defer cancel()
	if err := n.awaitSuccessor(ctx); err != nil {
		return err
	}
	if err := n.checkReceipt(ctx, term); request.lossless {
		return err
	}
	return nil
}

// reviewTransfer returns an error if an operator's transfer must not begin.
func (n *Node) reviewTransfer(ctx context.Context) error {
	review := master.ReviewOf(ctx)
	if review.Force && !review.DryRun {
		return nil
	}
	loss := n.lastingLoss(ctx)
	switch review.Permanent = loss != ""; {
	case loss != "" && !review.Force:
		return errors.New(loss)
	case review.DryRun:
		return master.ErrDryRun
	}
	return nil
}

// lastingLoss is like transferLoss, but gives the consumers time to take the messages in flight.
func (n *Node) lastingLoss(ctx context.Context) string {
	b, err := n.masterBroker()
	if err != nil {
		return ""
	}
	const checks = 20
	watch := b.WatchHandover()
	for i := 0; ; i++ {
		loss := describeLoss(new(n.replica.Status()), watch)
		if loss == "" || i == checks || timing.Sleep(ctx, backlogTimeout/checks) != nil {
			return loss
		}
	}
}

// awaitCandidate checks that the named member, or any slave, can take over. It returns the id of the
// member, or 0 if to is empty.
func (n *Node) awaitCandidate(ctx context.Context, to string) (replica.ID, error) {
	st := n.replica.Status()
	if st.Role != replica.Leader {
		return 0, fmt.Errorf("this node is not the master; the master is %s", masterName(st))
	}
	target, err := transferTarget(&st, to)
	if err != nil {
		return 0, err
	}
	for _, p := range st.Peers {
		if lacking := n.lackedBy(&p); p.ID == target && len(lacking) > 0 {
			return 0, fmt.Errorf("%s cannot be master, because it lacks the %s that the cluster requires: %s", to, lacking, lacking.Remedy())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(transferTimeout))
	defer cancel()
	err = n.replica.CanTransfer(target)
	for errors.Is(err, replica.ErrCatchingUp) && timing.Sleep(ctx, 100*time.Millisecond) == nil {
		err = n.replica.CanTransfer(target) // retry, because a node that has just joined catches up quickly
	}
	return target, err
}

func transferTarget(st *replica.Status, to string) (replica.ID, error) {
	if to == "" {
		return 0, nil
	}
	var names []string
	for _, s := range st.Table.Members {
		switch {
		case s.Name != to:
			names = append(names, s.Name)
		case replica.ID(s.ID) == st.ID:
			return 0, fmt.Errorf("%s is already the master", to)
		default:
			return replica.ID(s.ID), nil
		}
	}
	return 0, fmt.Errorf("unknown node %q: the members are %s", to, strings.Join(names, ", "))
}

// transfer serves a request of Transfer. If the transfer fails after the handover, the services
// stop all the same. The role loop then starts them again, and the new broker imports the state.
func (f *roleLoop) transfer(ctx context.Context, request transferRequest) {
	n := f.n
	if err := n.replica.CanTransfer(request.to); err != nil {
		request.done <- err
		return
	}
	began := time.Now()
	report, handedOver := f.master.handOver(ctx, request.deadline, request.lossless)
	n.depart(began, departure{n.causeOf(request), report.Discarded})
	if request.byOperator {
		// The successor must know of the suspension when it first sees this node as its slave.
		n.suspendPreference()
	}
	var err error
	if request.to == 0 {
		err = n.replica.HandOver(ctx)
	} else {
		err = n.replica.Transfer(ctx, request.to)
	}
	outcome := "leadership was transferred, but"
	if handedOver && errors.Is(err, replica.ErrNotLeader) {
		err, outcome = nil, "the master lost its leadership during the transfer, and" // an election replaces the transfer
	}
	if err == nil {
		n.recordTransfer(report)
		if request.lossless && report.Discarded > 0 {
			err = fmt.Errorf("%s %d messages were discarded: %s", outcome, report.Discarded, report.Reason)
		}
	} else if handedOver {
		if report.Discarded > 0 {
			n.recordTransfer(report) // a drain learns of the loss from the status
		}
		n.log.Warn("The transfer of leadership has failed after the clients were disconnected", "error", err, "discarded", report.Discarded)
		err = fmt.Errorf("%w; the clients were disconnected and can reconnect, and %d messages were discarded", err, report.Discarded)
	}
	if request.byOperator && err != nil && !handedOver {
		n.announcePreference() // after a handover, the next promotion does so
	}
	request.done <- err
	if handedOver {
		f.demote(n.replica.Status(), broker.ErrUnknown)
	}
}

// causeOf returns the reason for a transfer, for the list of failovers.
func (n *Node) causeOf(request transferRequest) console.FailoverCause {
	switch {
	case request.byOperator:
		return console.CauseTransfer
	case n.stopRequested():
		return console.CauseStop
	}
	return console.CauseAutomatic
}

// resign gives up leadership before the node stops. The node steps down even without a successor.
// The result reports whether an election of a successor has begun.
func (f *roleLoop) resign(ctx context.Context) (electing bool) {
	n := f.n
	if st := n.replica.Status(); st.Role != replica.Leader {
		return false
	} else if len(st.Peers) == 0 {
		f.master.sealMarks(ctx)
		if report := f.master.withoutHandover(errors.New("no other node can take the messages that are only in memory")); report.Discarded > 0 {
			report.At = n.env.Now()
			n.lastTransfer.Store(&report)
		}
		return false
	}
	var report console.Handover
	began := time.Now()
	if err := n.replica.CanTransfer(0); err != nil {
		report = f.master.withoutHandover(err)
	} else {
		deadline, _ := ctx.Deadline()
		report, _ = f.master.handOver(ctx, deadline, false)
		electing = true
	}
	n.depart(began, departure{console.CauseStop, report.Discarded})
	if err := n.replica.Resign(ctx); err != nil {
		n.log.Warn("Cannot transfer leadership before stopping", "error", err)
		electing = false
	}
	if e := n.edge.Load(); e != nil && n.stopRequested() {
		e.addUnreported(&report)
	}
	n.recordTransfer(report)
	return electing
}

// outlastElection keeps a stopping node connected until its successor is elected. Otherwise the other
// slaves would see a crash, and their campaigns could depose the successor and lose the handover.
func (n *Node) outlastElection(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(referralTimeout))
	defer cancel()
	if err := n.awaitSuccessor(ctx); err != nil {
		n.log.Warn("Stopping without a new master", "reason", err)
		return
	}
	n.log.Info("A new master is elected", "master", masterName(n.replica.Status()))
}

// handOver disconnects the clients and writes the volatile state to the log. If it reports true,
// the broker serves no more and must be stopped.
// r is nil if this node leads without serving, and nothing then changes. lossless is as in transferRequest.
func (r *masterRole) handOver(ctx context.Context, deadline time.Time, lossless bool) (report console.Handover, begun bool) {
	if r == nil {
		return report, false
	}
	n := r.n
	available := time.Until(deadline)
	step := func(limit time.Duration, share int, run func(context.Context)) {
		if !deadline.IsZero() {
			limit = min(limit, available/time.Duration(share))
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		run(ctx)
	}
	r.stopBridgesAndExpiry() // first, while the messages in flight can still be acknowledged
	if r.connectors != nil {
		for _, c := range r.connectors.all {
			c.server.Pause()
		}
	}
	step(settleTimeout, 6, func(ctx context.Context) { r.beginHandover(ctx, lossless) })
	var cut int64
	if r.connectors != nil {
		step(dismissTimeout, 6, func(ctx context.Context) { cut = r.connectors.dismissAll(ctx) })
	}
	n.setServing(nil) // an operator's command would not affect the exported messages
	export := func(ctx context.Context) {
		passed, err := r.broker.HandOver(ctx)
		if err == nil {
			backlogs := r.broker.EdgeBacklogs()
			late := awaitCatchUp(ctx, n.replica.Status, backlogs)
			n.edgeBacklogs.Store(&edgeBacklogs{backlogs, late})
			passed.Messages, passed.Discarded = passed.Messages-late, passed.Discarded+late
		}
		report = console.Handover{Messages: passed.Messages, Bytes: passed.Bytes, Temporary: passed.Temporary, Subscriptions: passed.Subscriptions, Discarded: passed.Discarded}
		report.Cut, report.Unacknowledged, report.Missed = cut, passed.Unacknowledged, passed.Missed
		if broker.KindOf(err) == broker.KindUnknown {
			report.Reason = "the log did not confirm the messages in time, and the next master logs whether it has received them: " + err.Error()
		} else if err != nil {
			report.Reason = "the messages could not be written to the log: " + err.Error()
		} else if passed.Discarded > 0 {
			report.Reason = "they exceed usage.handoverLimit or the free disk space, a prepared XA transaction holds them, their clients' node lags, or their clients cannot resume a temporary queue or subscription"
		}
	}
	if lossless {
		ctx, cancel := r.whileLeading(ctx) // the applied index advances on a slave too
		defer cancel()
		n.whileAdvancing(ctx, func() uint64 { return uint64(n.replica.Status().Applied) }, export)
	} else {
		step(timing.Timeout(exportTimeout), 3, export)
	}
	return report, true
}

// whileLeading returns a context that ends when this node no longer leads in r's term.
func (r *masterRole) whileLeading(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watch sync.WaitGroup
	watch.Go(func() {
		defer cancel()
		for ctx.Err() == nil {
			changed := r.n.replica.Changed()
			if st := r.n.replica.Status(); st.Role != replica.Leader || st.Term != r.term {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
	return ctx, func() { cancel(); watch.Wait() }
}

// whileAdvancing calls export without a deadline, because an incomplete export loses all its messages. The context
// ends if applied stalls, or exportTimeout after a stop request.
func (n *Node) whileAdvancing(ctx context.Context, applied func() uint64, export func(context.Context)) {
	var watch sync.WaitGroup
	defer watch.Wait()
	ctx, cancel := untilClosed(ctx, n.stopAsked, timing.Timeout(exportTimeout))
	defer cancel()
	watch.Go(func() {
		defer cancel()
		for last := applied(); timing.Sleep(ctx, timing.Timeout(exportStall)) == nil && applied() != last; {
			last = applied()
		}
	})
	export(ctx)
}

// stopBridgesAndExpiry stops the node's own clients of the broker. They may wait for unreadable notes, whose repair
// may need this transfer. PrepareStop ends that wait.
func (r *masterRole) stopBridgesAndExpiry() {
	defer time.AfterFunc(timing.Timeout(exportTimeout), r.broker.PrepareStop).Stop()
	r.networks.stop()
	if r.stopExpiry != nil {
		r.stopExpiry()
	}
}

// beginHandover waits for the acknowledgements. A slow disk gets only a small handover to write.
func (r *masterRole) beginHandover(ctx context.Context, lossless bool) {
	st := r.n.replica.Status()
	o := master.HandoverOptions{Lossless: lossless}
	if st.Hindered != "" && (lossless || describeLoss(&st, r.broker.HandoverSize) == "") {
		o = master.HandoverOptions{Lossless: true, Size: 2 * bytesPerFlush}
	}
	r.broker.BeginHandover(ctx, o)
}

// passOn hands over the volatile state of a master that cannot serve, although its log works. Even a master whose
// promotion has failed has the only copy of that state.
func (r *masterRole) passOn(ctx context.Context) {
	if report, _ := r.handOver(ctx, time.Time{}, false); report != (console.Handover{}) {
		r.n.recordTransfer(report)
	}
}

// sealMarks spares the undelivered messages of a stopping standalone node the redelivered flag. r may be nil.
func (r *masterRole) sealMarks(ctx context.Context) {
	if r == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(time.Second))
	defer cancel()
	if err := r.broker.SealMarks(ctx); err != nil {
		r.n.log.Warn("Some undelivered messages will have the redelivered flag after the restart", "error", err)
	}
}

// withoutHandover returns the report of a transfer that passes nothing on. r may be nil.
func (r *masterRole) withoutHandover(why error) console.Handover {
	if r == nil {
		return console.Handover{}
	}
	return console.Handover{Discarded: r.broker.VolatileMessages(), Reason: why.Error()}
}

// addLoss adds discarded messages to a report.
func addLoss(report *console.Handover, messages int64, reason string) {
	if messages <= 0 {
		return
	}
	if report.Discarded += messages; !strings.Contains(report.Reason, reason) {
		report.Reason = strings.TrimPrefix(report.Reason+"; "+reason, "; ")
	}
}

// recordTransfer logs the report of a planned transfer, and keeps it for the status. A stopping node can be elected
// again, so the report of a stop includes its earlier losses.
func (n *Node) recordTransfer(report console.Handover) {
	report.At = n.env.Now()
	total := report
	if last := n.lastTransfer.Load(); n.stopRequested() && last != n.beforeStop {
		addLoss(&total, last.Discarded, last.Reason)
		total.Cut, total.Unconfirmed = total.Cut+last.Cut, last.Unconfirmed
	}
	n.lastTransfer.Store(&total)
	args := []any{"passed", report.Messages, "bytes", report.Bytes, "temporary", report.Temporary, "subscriptions", report.Subscriptions, "discarded", report.Discarded}
	if report.Reason != "" {
		args = append(args, "reason", report.Reason)
	}
	if report.Discarded > 0 {
		n.log.Warn("Planned transfer: messages were discarded", args...)
	} else {
		n.log.Info("Planned transfer: no message was discarded", args...)
	}
	for _, warning := range report.Warnings() {
		n.log.Warn("Planned transfer: " + warning)
	}
}
