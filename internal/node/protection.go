package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/protection"
	"github.com/quorate/quorate/internal/storage/store"
)

// A node that lacks a protection which the cluster requires starts no broker and opens no client port.
// It still replicates and votes. If it wins an election, it leads without serving until a node with
// the protections can take over, so an operator can always lift the requirement.

// protectionPeriod is the interval at which a node compares its protections with the cluster's.
const protectionPeriod = 200 * time.Millisecond

// errUnprotected is the reason why such a node serves no client.
var errUnprotected = errors.New("this node serves no clients")

// required returns the protections that the cluster requires, as far as this node has applied the log.
func (n *Node) required() protection.Set {
	s := n.reload.store.Load()
	if s == nil { // a standby node
		return nil
	}
	return protection.In(protection.Required, s.Record)
}

// checkProtections returns an errUnprotected if this node must not serve clients.
func (n *Node) checkProtections() error {
	lacking := n.required().Without(n.guard.Load().Protections())
	if len(lacking) == 0 {
		return nil
	}
	return fmt.Errorf("%w, because it lacks the %s that the cluster requires: %s", errUnprotected, lacking, lacking.Remedy())
}

// checkProtectionsKept returns an error if a reload with the guard next would remove a required protection.
func (n *Node) checkProtectionsKept(next *access.Guard) error {
	removed := n.guard.Load().Protections().Without(next.Protections())
	lost := slices.DeleteFunc(n.required(), func(k protection.Kind) bool { return !removed.Has(k) })
	if len(lost) == 0 {
		return nil
	}
	return fmt.Errorf("the cluster requires %s: %s", lost, lost.Remedy())
}

// protectionsOf returns the protections that a peer reports. known is false until its first report.
func protectionsOf(p *replica.PeerStatus) (s protection.Set, known bool) {
	text := reported(p.Settings, partProtections)
	return protection.Parse(text), text != ""
}

// lackedBy returns the required protections that a peer is known to lack.
func (n *Node) lackedBy(p *replica.PeerStatus) protection.Set {
	has, known := protectionsOf(p)
	if !known {
		return nil
	}
	return n.required().Without(has)
}

// watchProtections keeps this node from being elected while it lacks a required protection. On the
// master, it also updates the cluster's requirements. It returns when ctx is done.
func (n *Node) watchProtections(ctx context.Context) error {
	var logged protection.Set
	var unfit string
	for {
		if required := n.required(); !slices.Equal(required, logged) {
			logged = required
			n.log.Info("The cluster " + required.Requirement())
		}
		unfit = n.markUnprotected(unfit)
		if st := n.replica.Status(); st.Role == replica.Leader && n.serves() {
			if err := n.recordProtections(ctx, st.Term); err != nil {
				n.log.Debug("Cannot record the required protections yet", "error", err)
			}
		}
		if timing.Sleep(ctx, protectionPeriod) != nil {
			return nil
		}
	}
}

// markUnprotected logs and reports the result of checkProtections, and returns its text. before is the
// previous result. Each change wakes the role loop and the edge.
func (n *Node) markUnprotected(before string) (reason string) {
	if err := n.checkProtections(); err != nil {
		reason = err.Error()
	}
	if reason != before && reason != "" {
		n.log.Error("This node replicates, but is not eligible for election", "reason", reason)
	}
	if n.failure() != nil || n.stopRequested() { // these reasons are permanent
		return reason
	}
	if reason != before || reason != "" && n.replica.Status().Unfit == "" {
		n.replica.SetUnfit(reason, forever)
	}
	return reason
}

// recordProtections updates the cluster records from the reports of the members. This node must lead
// in the given term, and must have applied the entries of earlier terms.
func (n *Node) recordProtections(ctx context.Context, term uint64) error {
	n.requiring.Lock()
	defer n.requiring.Unlock()
	st := n.replica.Status()
	if st.Table == nil {
		return nil
	}
	var b store.Batch
	for _, k := range protection.All() {
		state := protection.State(n.store.Record(k.Record()))
		if c, complete := census(&st, n.guard.Load().Protections(), k); complete && state.Next(c) != state {
			b.SetRecord(k.Record(), string(state.Next(c)))
		}
	}
	if b.Len() == 0 {
		return nil
	}
	return n.commit(ctx, term, &b)
}

// census counts the members with and without k. own are this node's protections. The count is not
// complete while a connected member has not reported.
func census(st *replica.Status, own protection.Set, k protection.Kind) (c protection.Census, complete bool) {
	for _, s := range st.Table.Members {
		has, known := own, true
		i := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool { return p.Up && p.ID == replica.ID(s.ID) })
		if i >= 0 {
			has, known = protectionsOf(&st.Peers[i])
		}
		switch {
		case !known:
			return c, false
		case s.Vacant:
		case i < 0 && replica.ID(s.ID) != st.ID:
			c.Down++
		case has.Has(k):
			c.Have++
		default:
			c.Lack++
		}
	}
	return c, true
}

// Lift implements model.Lifter. This node must lead, but need not serve.
func (n *Node) Lift(ctx context.Context, kinds protection.Set, undo bool) error {
	st := n.replica.Status()
	if st.Role != replica.Leader || st.Alone {
		return fmt.Errorf("%w: no master is elected: %s", model.ErrUnavailable, n.Status().Reason)
	}
	return n.setLifted(ctx, st.Term, kinds, undo)
}

// setLifted lifts the requirement of each protection in kinds. With undo, it restores a lifted requirement.
func (n *Node) setLifted(ctx context.Context, term uint64, kinds protection.Set, undo bool) error {
	n.requiring.Lock()
	defer n.requiring.Unlock()
	if err := n.commit(ctx, term, new(store.Batch)); err != nil { // a new leader may not have applied the records yet
		return err
	}
	var b store.Batch
	for _, k := range kinds {
		switch state := protection.State(n.store.Record(k.Record())); {
		case !undo && state == protection.Required:
			b.SetRecord(k.Record(), string(protection.Lifted))
		case undo && state != protection.Required && state != protection.Unknown:
			if !n.guard.Load().Protections().Has(k) {
				return fmt.Errorf("the master has no %s, so it would stop serving: add them to its configuration, or transfer leadership first", protection.Set{k})
			}
			b.SetRecord(k.Record(), string(protection.Required))
		}
	}
	return n.commit(ctx, term, &b)
}

// leaveToProtected transfers leadership from this node, which must not serve, to a node that may. It
// does nothing if there is none, so leadership never moves in a circle.
func (n *Node) leaveToProtected(ctx context.Context, st *replica.Status) {
	for _, p := range st.Peers {
		has, _ := protectionsOf(&p)
		mayServe := !p.Unfit && len(n.required().Without(has)) == 0
		if !mayServe || n.replica.CanTransfer(p.ID) != nil {
			continue
		}
		n.log.Info("Transferring leadership to a node that has the required "+n.required().String(), "node", p.MemberName)
		err := n.replica.Transfer(ctx, p.ID)
		if err == nil || ctx.Err() != nil {
			return
		}
		n.log.Warn("Cannot transfer leadership", "error", err)
	}
}

// addProtections adds the cluster's requirements to s. A node that lacks one is not ready, because it
// could not take over.
func (n *Node) addProtections(s *console.Status) {
	s.Requires = n.required()
	if lifted := protection.In(protection.Lifted, n.store.Record); len(lifted) > 0 {
		s.AddNote(console.NoteProtectionLifted, fmt.Sprintf("an operator has lifted the requirement of %s: remove them from the nodes, or run 'quorate cluster lift --undo'", lifted))
	}
	if err := n.checkProtections(); err != nil && s.Role != console.Failed && s.Role != console.Stopping {
		s.Ready, s.Fault, s.Reason = false, true, err.Error()
	}
}
