package master

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// Permissions for XA branches, which a user other than their owner may recover.

// mayEnd checks that the user may join and end an existing branch. The user who began the branch
// may do so on any connection. If that user is no longer known, or if another user recovers a
// prepared branch, the user needs the permissions for all operations of the branch.
func (a *authorizer) mayEnd(b *branch) error {
	if !a.enabled() {
		return nil
	}
	tx, prepared := a.master.branches.get(b)
	switch {
	case tx != nil && a.hasUserOf(tx.c.auth()):
		return nil
	case tx != nil && prepared == nil, !a.mayPerform(a.master.cfg.Store.Touches(b.xid)), !a.mayUseDestinations(prepared):
		return a.refuseBranch(b.xid)
	case tx == nil && a.master.cfg.Store.Branch(b.xid).State == store.BranchPrepared:
		_, err := a.mayUseRecorded(b.xid)
		return err
	}
	return nil
}

// hasUserOf reports whether o belongs to the same connection, or to one on which the same user has logged in.
func (a *authorizer) hasUserOf(o *authorizer) bool {
	return o == a || o.enabled() && a.mayReplace(o)
}

// mayDecide checks that an operator may commit or roll back a prepared branch.
func (a *authorizer) mayDecide(x store.Xid, commit bool) error {
	if !a.enabled() {
		return nil
	}
	b := a.master.branches.known(x)
	if err := a.mayEnd(b); err != nil || commit {
		return err
	}
	return a.mayRollBack(b)
}

func (a *authorizer) refuseBranch(x store.Xid) error {
	return broker.Errorf(broker.KindSecurity, "", "User %s is not authorized to end: transaction %s", a.Principal.Load().User.User, x)
}

// mayRollBack adds a check to mayEnd: a rollback destroys the prepared messages, so the user must have sent them, or
// be permitted to remove them. Messages without a recorded sender count as another user's.
func (a *authorizer) mayRollBack(b *branch) error {
	tx, _ := a.master.branches.get(b)
	if !a.enabled() || tx != nil && tx.c.Sender() == a.Sender() {
		return nil
	}
	for _, t := range a.master.cfg.Store.Touches(b.xid) {
		m, err := message.DecodeHeader(t.Header)
		if err != nil || tx == nil && wireOf(m).Sender == a.Sender() {
			continue // a removal has no header
		}
		protected := func(to store.Target) bool { // the rules may have changed since the prepare
			box := a.master.registry.boxOf(to.Queue)
			if box == nil || a.mayDiscardAt(box.dest) {
				return false
			}
			var names []string
			if box.durable != nil {
				names = box.topicsOf(m)
			}
			return len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return !a.mayDiscardAt(message.Topics(name)) })
		}
		d := m.Destination
		mayDiscard := a.mayDiscardCopies(d) && (!d.Kind.IsTemp() || a.mayInspect(access.Read, d) == nil)
		if !mayDiscard || slices.ContainsFunc(t.Targets, protected) {
			return broker.Errorf(broker.KindSecurity, "", "User %s is not authorized to end: transaction %s: the user is not the recorded sender of its messages, "+
				"so a rollback needs read or admin on their destinations, or quorate transaction rollback", a.Principal.Load().User.User, b.xid)
		}
	}
	return nil
}

// mayUseRecorded applies the record of recordUses, if the branch has one. Any user but its owner needs the permissions
// for all recorded uses.
func (a *authorizer) mayUseRecorded(x store.Xid) (recorded bool, err error) {
	if !a.master.retained.state.awaitLoaded() {
		return false, broker.NotServing()
	}
	record := a.master.retained.state.get(brokerRecords, endedBranchKey(x))
	fields := strings.Split(record, ";")
	if fields[0] == hex.EncodeToString([]byte(a.Sender())) {
		return record != "", nil
	}
	for _, text := range fields[1:] {
		var u destinationUse
		if _, err := fmt.Sscanf(text, useFormat, &u.dest.Kind, &u.right, &u.dest.Name); err != nil || a.mayAll(u.right, u.dest) != nil {
			return true, a.refuseBranch(x)
		}
	}
	return record != "", nil
}

// mayForget checks that the user may see and forget a branch that an operator has ended. A stored branch can record only
// its queues. A permission for one of them is then enough, because the others may be the targets of a composite destination.
func (a *authorizer) mayForget(x store.Xid) error {
	if !a.enabled() {
		return nil
	}
	if recorded, err := a.mayUseRecorded(x); recorded || err != nil {
		return err
	}
	permitted := func(u destinationUse) bool { return a.mayAll(u.right, u.dest) == nil }
	var queues []destinationUse
	for _, u := range a.master.cfg.Store.Uses(x) {
		if box := a.master.registry.boxOf(u.Queue); box != nil && u.Takes {
			queues = append(queues, destinationUse{access.Read, box.dest})
		} else if box != nil {
			queues = append(queues, destinationUse{access.Write, box.dest})
		}
	}
	if len(queues) > 0 && !slices.ContainsFunc(queues, permitted) {
		return a.refuseBranch(x)
	}
	return nil
}

const (
	useFormat       = "%d,%d,%x"
	maxRecordedUses = store.MaxHeader / 4 // bytes; beyond them, wildcards replace the names
)

const endedBranchPrefix = "x"

func endedBranchKey(x store.Xid) string { return endedBranchPrefix + x.String() }

// pruneEnded deletes the records whose branch no longer exists. A change of master can interrupt their deletion.
func (bs *branches) pruneEnded() {
	state := &bs.master.retained.state
	if !state.awaitLoaded() {
		return
	}
	records, exists := state.list(endedBranchPrefix), map[string]bool{} // first, because a later record may have a later branch
	for _, b := range bs.master.cfg.Store.Branches() {
		exists[endedBranchKey(b.Xid)], exists[reusedBranchKey(b.Xid)] = true, b.State == store.BranchPrepared
	}
	for _, rec := range records {
		if !exists[rec.key] {
			state.set(brokerRecords, rec.key, "")
		}
	}
}

// recordUses records the owner and the uses of a claimed branch whose stored operations cannot show them. That applies to a branch that
// an operator ends, and to one that has consumed messages which are not stored. The caller waits for the log.
func (bs *branches) recordUses(b *branch) {
	ms := bs.master
	if ms.cfg.Store.Branch(b.xid).State != store.BranchPrepared {
		return // another decision was first
	}
	tx, prepared := bs.get(b)
	if prepared == nil && (!ms.retained.state.awaitLoaded() || ms.retained.state.get(brokerRecords, endedBranchKey(b.xid)) != "") {
		return // the master that prepared the branch knew all its uses
	}
	uses := map[destinationUse]struct{}{}
	add := func(u destinationUse) {
		parts, _ := u.dest.Split() // the send or the subscription has checked the list
		for _, d := range parts {
			uses[destinationUse{u.right, d}] = struct{}{}
		}
	}
	var owner string
	for _, t := range ms.cfg.Store.Touches(b.xid) {
		if m, err := message.DecodeHeader(t.Header); err == nil {
			owner = cmp.Or(owner, wireOf(m).Sender)
			add(destinationUse{access.Write, m.Destination})
		} else if box := ms.registry.boxOf(t.Queue); box != nil {
			add(destinationUse{access.Read, box.dest})
		}
	}
	if prepared != nil {
		owner = tx.c.Sender()
		for u := range prepared.touched {
			add(u)
		}
	}
	var all []string
	size := 0
	for u := range uses {
		size += len(u.dest.Name) + len(useFormat)
	}
	for u := range uses {
		if size > maxRecordedUses {
			u.dest.Name = ">"
		}
		all = append(all, fmt.Sprintf(useFormat, u.dest.Kind, u.right, u.dest.Name))
	}
	slices.Sort(all)
	record := slices.Insert(slices.Compact(all), 0, hex.EncodeToString([]byte(owner)))
	ms.retained.state.set(brokerRecords, endedBranchKey(b.xid), strings.Join(record, ";"))
}

// hasUnstoredAcks reports whether the store's record of a prepared branch omits a consumed message.
func (g *txWork) hasUnstoredAcks() bool {
	for _, a := range g.acks {
		if a.outcome.Result != broker.Consumed || slices.ContainsFunc(a.held, func(d *delivery) bool { return d.entry.Volatile }) {
			return true
		}
	}
	return false
}

// A destinationUse is a destination that a branch uses, and the permission that the use needs.
type destinationUse struct {
	right access.Right
	dest  message.Destination
}

// destinations returns all destinations that an XA branch uses. The store's record of the branch is
// not enough, because it omits destinations that exist only in memory: topics without durable
// subscriptions, and temporary destinations.
func (g *txWork) destinations() map[destinationUse]struct{} {
	all := map[destinationUse]struct{}{}
	for i := range g.sends {
		all[destinationUse{access.Write, g.sends[i].msg.Destination}] = struct{}{}
	}
	for _, a := range g.acks {
		for _, d := range a.held {
			if d.source == nil {
				continue
			}
			from := d.source.box.dest
			if d.source.box.isTopicSubscriber() && (hasWildcard(from.Name) || from.Composite()) {
				if from = d.Destination; hasWildcard(from.Name) {
					continue // each wildcard may cover topics that the user may not read
				}
			}
			all[destinationUse{access.Read, from}] = struct{}{}
		}
	}
	return all
}

// mayUseDestinations reports whether the user has the permissions for all destinations of a
// prepared branch. prepared may be nil.
func (a *authorizer) mayUseDestinations(prepared *txWork) bool {
	if prepared == nil {
		return true
	}
	for t := range prepared.touched {
		if a.mayAll(t.right, t.dest) != nil {
			return false
		}
	}
	return true
}

// mayPerform reports whether the user has the permissions for the stored operations of a prepared
// branch.
func (a *authorizer) mayPerform(touches []store.Touch) bool {
	for _, t := range touches {
		if t.Header != nil {
			m, err := message.DecodeHeader(t.Header)
			if err != nil || a.mayAll(access.Write, m.Destination) != nil {
				return false
			}
		}
		if t.Queue != 0 {
			if box := a.master.registry.boxOf(t.Queue); box != nil && a.mayReadStored(box.dest) != nil {
				return false
			}
		}
	}
	return true
}
