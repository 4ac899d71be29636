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
func (c *localConn) mayEnd(b *branch) error {
	if !c.authEnabled() {
		return nil
	}
	tx, prepared := c.master.branches.get(b)
	switch {
	case tx != nil && c.hasUserOf(tx.c):
		return nil
	case tx != nil && prepared == nil, !c.mayPerform(c.master.cfg.Store.Touches(b.xid)), !c.mayUseDestinations(prepared):
		return c.refuseBranch(b.xid)
	case tx == nil && c.master.cfg.Store.Branch(b.xid).State == store.BranchPrepared:
		_, err := c.mayUseRecorded(b.xid)
		return err
	}
	return nil
}

// hasUserOf reports whether o is the same connection, or one on which the same user has logged in.
func (c *localConn) hasUserOf(o *localConn) bool {
	return o.is(c) || o.authEnabled() && c.mayReplace(o)
}

// mayJoin is mayEnd for a connection that adds work to a branch. All work is checked again with the login that began
// the branch, and two logins of one user can have different groups, from tokens or LDAP.
//
// A refusal makes an open branch fail. The client may not wait for the answer, and commit on the first connection
// without the refused work.
func (c *localConn) mayJoin(b *branch) error {
	err := c.mayEnd(b)
	tx, prepared := c.master.branches.get(b)
	if tx == nil || prepared != nil || tx.c.connection == c.connection {
		return err
	}
	if err == nil && c.authEnabled() && c.UserRecord() != tx.c.UserRecord() {
		err = broker.Errorf(broker.KindSecurity, "", "User %s is not authorized to join: transaction %s, which began under a login with other groups or login modules", c.Principal.Load().User.User, b.xid)
	}
	if err != nil {
		tx.Fail(err)
	}
	return err
}

func (c *localConn) refuseBranch(x store.Xid) error {
	return broker.Errorf(broker.KindSecurity, "", "User %s is not authorized to end: transaction %s", c.Principal.Load().User.User, x)
}

// mayRollBack adds a check to mayEnd: a rollback destroys the prepared messages, so the user must have sent them, or
// be permitted to remove them. Messages without a recorded sender count as another user's.
func (c *localConn) mayRollBack(b *branch) error {
	tx, _ := c.master.branches.get(b)
	if !c.authEnabled() || tx != nil && tx.c.Sender() == c.Sender() {
		return nil
	}
	for _, t := range c.master.cfg.Store.Touches(b.xid) {
		m, err := message.DecodeHeader(t.Header)
		if err != nil || tx == nil && wireOf(m).Sender == c.Sender() {
			continue // a removal has no header
		}
		protected := func(to store.Target) bool { // the rules may have changed since the prepare
			box := c.master.registry.boxOf(to.Queue)
			if box == nil || c.mayDiscardAt(box.dest) {
				return false
			}
			var names []string
			if box.durable != nil {
				names = box.topicsOf(m)
			}
			return len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return !c.mayDiscardAt(message.Topics(name)) })
		}
		d := m.Destination
		mayDiscard := c.mayDiscardCopies(d) && (!d.Kind.IsTemp() || c.mayInspect(access.Read, d) == nil)
		if !mayDiscard || slices.ContainsFunc(t.Targets, protected) {
			return broker.Errorf(broker.KindSecurity, "", "User %s is not authorized to end: transaction %s: the user is not the recorded sender of its messages, "+
				"so a rollback needs read or admin on their destinations, or quorate transaction rollback", c.Principal.Load().User.User, b.xid)
		}
	}
	return nil
}

// mayUseRecorded applies the record of recordUses, if the branch has one. Any user but its owner needs the permissions
// for all recorded uses.
func (c *localConn) mayUseRecorded(x store.Xid) (recorded bool, err error) {
	if !c.master.retained.state.awaitLoaded() {
		return false, broker.NotServing()
	}
	record := c.master.retained.state.get(brokerRecords, endedBranchKey(x))
	fields := strings.Split(record, ";")
	if fields[0] == hex.EncodeToString([]byte(c.Sender())) {
		return record != "", nil
	}
	for _, text := range fields[1:] {
		var u destinationUse
		if _, err := fmt.Sscanf(text, useFormat, &u.dest.Kind, &u.right, &u.dest.Name); err != nil || c.mayAll(u.right, u.dest) != nil {
			return true, c.refuseBranch(x)
		}
	}
	return record != "", nil
}

// mayForget checks that the user may see and forget a branch that an operator has ended. A stored branch can record only
// its queues. A permission for one of them is then enough, because the others may be the targets of a composite destination.
func (c *localConn) mayForget(x store.Xid) error {
	if !c.authEnabled() {
		return nil
	}
	if recorded, err := c.mayUseRecorded(x); recorded || err != nil {
		return err
	}
	permitted := func(u destinationUse) bool { return c.mayAll(u.right, u.dest) == nil }
	var queues []destinationUse
	for _, u := range c.master.cfg.Store.Uses(x) {
		if box := c.master.registry.boxOf(u.Queue); box != nil && u.Takes {
			queues = append(queues, destinationUse{access.Read, box.dest})
		} else if box != nil {
			queues = append(queues, destinationUse{access.Write, box.dest})
		}
	}
	if len(queues) > 0 && !slices.ContainsFunc(queues, permitted) {
		return c.refuseBranch(x)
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
func (c *localConn) mayUseDestinations(prepared *txWork) bool {
	if prepared == nil {
		return true
	}
	for t := range prepared.touched {
		if c.mayAll(t.right, t.dest) != nil {
			return false
		}
	}
	return true
}

// mayPerform reports whether the user has the permissions for the stored operations of a prepared
// branch.
func (c *localConn) mayPerform(touches []store.Touch) bool {
	for _, t := range touches {
		if t.Header != nil {
			m, err := message.DecodeHeader(t.Header)
			if err != nil || c.mayAll(access.Write, m.Destination) != nil {
				return false
			}
		}
		if t.Queue != 0 {
			if box := c.master.registry.boxOf(t.Queue); box != nil && c.mayReadStored(box.dest) != nil {
				return false
			}
		}
	}
	return true
}
