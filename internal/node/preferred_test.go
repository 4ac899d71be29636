package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

// Leadership returns to the preferred node, except after an operator has transferred it away.
func TestPreferredMaster(t *testing.T) {
	t.Parallel()
	world := World{preferenceTimes: preferenceTimes{poll: 10 * time.Millisecond, settle: 200 * time.Millisecond, interval: 10 * time.Millisecond}}
	names := freeAddresses(t, 3)
	var all []*testNode
	for _, name := range names {
		all = append(all, runPeer(t, world, name, names, map[string]string{"preferred": names[0]}))
	}
	preferred, other := all[0], all[1]
	isSuspended := func(st console.Status) bool {
		return slices.ContainsFunc(st.Notes, func(note string) bool { return strings.Contains(note, "quorate cluster transfer "+preferred.name) })
	}
	preferred.await("it is the master", func(st console.Status) bool { return st.Role == console.Master })
	term := byRole(all)[0].Status().Term
	other.expectElections(4)

	// The transfer of a drain keeps the preference.
	expectTransfer(t, preferred.transferTo(t.Context(), other.name, false))
	preferred.await("leadership returns", func(st console.Status) bool { return st.Role == console.Master && st.Term > term })
	other.await("a slave shows the preferred node", func(st console.Status) bool {
		return len(st.Members) == 3 && !slices.ContainsFunc(st.Members, func(m console.Member) bool { return m.Preferred != (m.MemberName == preferred.name) })
	})

	promote(other, all)
	other.await("an operator's transfer suspends the preference", isSuspended)
	promote(preferred, all)
	other.await("the transfer back ends the suspension", func(st console.Status) bool { return !isSuspended(st) })
}

func TestPreferredNameIsNoMember(t *testing.T) {
	st := replica.Status{Table: &membership.Table{Members: []membership.Member{{Name: "127.0.0.1:61619"}}}}
	for preferred, want := range map[string]int{"true": 0, "false": 0, "127.0.0.1:61619": 0, "localhost:61619": 1} {
		n := &Node{cfg: &config.Config{}}
		n.cfg.Store.Preferred = preferred
		var s console.Status
		if n.addPreference(&s, &st); len(s.Notes) != want || want == 1 && !strings.Contains(s.Notes[0], preferred+" is not a member") {
			t.Errorf("preferred=%s: notes %q, want %d", preferred, s.Notes, want)
		}
	}
}
