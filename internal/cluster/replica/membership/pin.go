package membership

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/nodekey"
)

// pin returns the change that brings the table's keys up to date, if there is one.
func pin(t *Table, v View) Action {
	if t.Trust == nil {
		return firstPins(t, v)
	}
	next := *t.Trust
	next.Pins = slices.Clone(next.Pins)
	var reasons []string
	for _, step := range []func(*Trust, *Table, *View) string{drawSecret, pinVoters, dropFormerVoters, applyApprovals, admitClaimant} {
		if why := step(&next, t, &v); why != "" {
			reasons = append(reasons, why)
		}
	}
	if reasons == nil {
		return Action{}
	}
	return Action{Kind: Repin, Trust: next, Old: v.Self.ID, Why: strings.Join(reasons, "; ")}
}

// firstPins closes a cluster without a Trust, as soon as all its voters and learners are connected.
// A store from before release 0.5 has no Trust.
func firstPins(t *Table, v View) Action {
	next := Trust{Secret: v.Secret}
	add := func(id, pinned uint64) bool {
		p, _ := v.holder(id)
		next.Pins = append(next.Pins, Pin{Key: p.Key, Node: pinned})
		return !p.Key.IsZero()
	}
	for _, s := range t.Members {
		if !s.Vacant && !add(s.ID, s.ID) {
			return Action{}
		}
	}
	for _, id := range v.Learners {
		if !add(id, 0) {
			return Action{}
		}
	}
	return Action{Kind: Repin, Trust: next, Old: v.Self.ID, Why: "all members have keys, so the cluster now admits other nodes only after an approval"}
}

func drawSecret(next *Trust, _ *Table, v *View) string {
	if next.Secret != [32]byte{} {
		return ""
	}
	next.Secret = v.Secret
	return "the cluster gets its secret"
}

// pinVoters pins the key that each connected voter has now. The link has admitted that key.
func pinVoters(next *Trust, t *Table, v *View) string {
	var names []string
	for _, s := range t.Members {
		p, linked := v.holder(s.ID)
		if !linked || p.Key.IsZero() || next.KeyOf(s.ID) == p.Key {
			continue
		}
		next.Pins = slices.DeleteFunc(next.Pins, func(old Pin) bool { return old.Node == s.ID || old == Pin{Key: p.Key} })
		next.Pins = append(next.Pins, Pin{Key: p.Key, Node: s.ID})
		names = append(names, fmt.Sprintf("%s has the key %s", s.Name, p.Key))
	}
	return strings.Join(names, ", ")
}

// dropFormerVoters removes the keys of replaced and removed members. It waits until every voter has a
// pin and the cluster has grown, because a node that returns with an empty store keeps its key.
func dropFormerVoters(next *Trust, t *Table, v *View) string {
	unpinned := func(s Member) bool { return !s.Vacant && next.KeyOf(s.ID).IsZero() }
	if t.Replicas < v.Replicas || slices.ContainsFunc(t.Members, unpinned) {
		return ""
	}
	before := len(next.Pins)
	next.Pins = slices.DeleteFunc(next.Pins, func(p Pin) bool { return p.Node != 0 && t.Member(p.Node) == nil })
	if len(next.Pins) == before {
		return ""
	}
	return "the keys of former members are no longer needed"
}

func applyApprovals(next *Trust, _ *Table, v *View) string {
	var changes []string
	byText := func(a, b nodekey.Public) int { return strings.Compare(a.String(), b.String()) }
	for _, key := range slices.SortedFunc(maps.Keys(v.Approvals), byText) {
		switch approve := v.Approvals[key]; {
		case approve && !next.Has(key):
			next.Pins = append(next.Pins, Pin{Key: key})
			changes = append(changes, "an operator has approved the key "+key.String())
		case !approve && slices.Contains(next.Pins, Pin{Key: key}):
			next.Pins = slices.DeleteFunc(next.Pins, func(p Pin) bool { return p == Pin{Key: key} })
			changes = append(changes, "an operator has withdrawn the approval of the key "+key.String())
		}
	}
	return strings.Join(changes, ", ")
}

// admitClaimant approves the first node that would join as a member that the bootstrap has left vacant.
func admitClaimant(next *Trust, t *Table, v *View) string {
	if !next.Open(v.Now) {
		return ""
	}
	for _, p := range v.Applicants {
		a := admit(t, p, *v)
		fillsVacancy := a.Kind == AddLearner && t.Named(a.MemberName).Vacant
		if fillsVacancy && p.Empty && !next.Has(p.Key) {
			next.Pins, next.Openings = append(next.Pins, Pin{Key: p.Key}), next.Openings-1
			return fmt.Sprintf("%s, with the key %s, is the first node to claim a vacant position", p.MemberName, p.Key)
		}
	}
	return ""
}

// foundersTrust returns the Trust of a new cluster, or nil if a founder has no key.
func foundersTrust(f Founding, members []Participant) *Trust {
	r := &Trust{Secret: f.Secret, Openings: f.Replicas - len(members), OpenUntil: f.Now.Add(OpenTime).Unix()}
	for _, p := range members {
		if p.Key.IsZero() {
			return nil
		}
		r.Pins = append(r.Pins, Pin{Key: p.Key, Node: p.ID})
	}
	return r
}
