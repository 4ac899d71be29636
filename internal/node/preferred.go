package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/console"
)

// transferAutomatically transfers leadership away from a slow disk or a wrong clock, and to the preferred node, whenever
// the rules say so. It returns when ctx is done.
func (n *Node) transferAutomatically(ctx context.Context) error {
	if n.cfg.Store.Replicas == 1 {
		return nil
	}
	rule, start := preferenceRule{times: n.env.preferenceTimes, loss: n.transferLoss}, time.Now()
	var slow slowMasterRule
	tick := time.NewTicker(rule.times.poll)
	defer tick.Stop()
	for {
		changed := n.replica.Changed() // a connection can break and return between two ticks
		st := n.replica.Status()
		_, notMaster := n.masterBroker()
		serving := notMaster == nil && !n.stopRequested()
		var escape transferDecision
		if serving {
			escape = slow.decide(&st, func() string { return n.transferLoss(&st) }, time.Since(start))
		}
		n.passLeadership(ctx, &st, escape)
		decision := rule.decide(&st, serving && escape.transferTo == "", time.Since(start))
		n.preferenceDelay.Store(&decision.delay)
		if to := decision.transferTo; to != "" {
			n.log.Info("Transferring leadership to the preferred master", "node", to)
			if err := n.transferTo(ctx, to, false); err != nil && ctx.Err() == nil && !n.stopRequested() {
				retry := rule.failed(time.Since(start))
				n.log.Warn("Cannot transfer leadership to the preferred master", "node", to, "error", err, "retry", retry)
			}
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// announcePreference reports to the other nodes that this node is preferred, if it is. This ends a
// suspension.
func (n *Node) announcePreference() {
	if n.cfg.Store.IsPreferred() {
		n.replica.SetPreference(replica.Preferred)
	}
}

// suspendPreference keeps the next masters from undoing an operator's transfer.
func (n *Node) suspendPreference() {
	if n.cfg.Store.IsPreferred() {
		n.replica.SetPreference(replica.PreferenceSuspended)
		n.log.Info("The preference for this node is suspended until the node restarts or becomes master again")
	}
}

// addPreference marks the preferred members in s, and adds notes if the preference has no effect.
func (n *Node) addPreference(s *console.Status, st *replica.Status) {
	suspended := membersWith(st, replica.PreferenceSuspended)
	preferred := append(membersWith(st, replica.Preferred), suspended...)
	for i := range s.Members {
		s.Members[i].Preferred = slices.Contains(preferred, s.Members[i].MemberName)
	}
	if len(preferred) > 1 {
		s.AddNote(console.NoteSeveralPreferred, fmt.Sprintf("several nodes are preferred as master (%s): any of them keeps leadership", strings.Join(preferred, ", ")))
	}
	if name := n.cfg.Store.Preferred; namesNoMember(name, st.Table) {
		s.AddNote(console.NotePreferredUnknown, fmt.Sprintf("the preferred master %s is not a member of the cluster: set store.preferred to the name of a member", name))
	}
	for _, name := range suspended {
		s.AddNote(console.NotePreferenceSuspended, fmt.Sprintf("an operator has transferred leadership away from the preferred master: to return it, run 'quorate cluster transfer %s'", name))
	}
	if delay := n.preferenceDelay.Load(); delay != nil && *delay != "" {
		s.AddNote(console.NotePreferenceDelayed, "waiting to transfer leadership to the preferred master "+*delay)
	}
}

// namesNoMember reports whether the setting store.preferred is a name that the member table
// lacks. With ZooKeeper, the configuration does not list the members, so its check cannot tell.
func namesNoMember(preferred string, table *membership.Table) bool {
	if table == nil || !strings.Contains(preferred, ":") { // the values true and false have no port
		return false
	}
	return !slices.ContainsFunc(table.Members, func(s membership.Member) bool { return s.Name == preferred })
}
