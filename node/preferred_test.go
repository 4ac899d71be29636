package node

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
)

// Leadership returns to the preferred node, except after an operator has transferred it away.
func TestPreferredMaster(t *testing.T) {
	t.Parallel()
	ports, err := proc.Ports(3)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, p := range ports {
		names = append(names, "127.0.0.1:"+strconv.Itoa(p))
	}
	world := World{preferenceTimes: preferenceTimes{poll: 10 * time.Millisecond, settle: 200 * time.Millisecond, interval: 10 * time.Millisecond}}
	nodes, clients := map[string]*Node{}, map[string]*console.Client{}
	preferred, other := names[0], names[1]
	for _, name := range names {
		nodes[name], clients[name] = runFlags(t, world, map[string]string{
			"data": t.TempDir(), "stomp": "127.0.0.1:0", "bind": name, "peers": strings.Join(names, ","), "preferred": preferred,
		})
	}
	// until polls the status of a node. A busy machine causes elections, so the steps repeat until they hold.
	until := func(name, what string, holds func(console.Status) bool) {
		t.Helper()
		var st console.Status
		if !poll(t, func() bool {
			st, err = clients[name].Status(t.Context())
			return err == nil && holds(st)
		}) {
			t.Fatalf("waiting until %s: %+v, %v", what, st, err)
		}
	}
	isMaster := func(st console.Status) bool { return st.Role == console.Master }
	isSuspended := func(st console.Status) bool {
		return slices.ContainsFunc(st.Notes, func(note string) bool { return strings.Contains(note, "quorate cluster transfer "+preferred) })
	}

	until(preferred, "the preferred node transfers leadership as in a drain", func(st console.Status) bool {
		return isMaster(st) && nodes[preferred].transferTo(t.Context(), other, false) == nil
	})
	until(preferred, "leadership returns", isMaster)
	until(other, "a slave shows the preferred node", func(st console.Status) bool {
		return len(st.Members) == 3 && !slices.ContainsFunc(st.Members, func(m console.Member) bool { return m.Preferred != (m.Seat == preferred) })
	})

	until(other, "an operator's transfer suspends the preference", func(st console.Status) bool {
		if isSuspended(st) && st.Master != "" && st.Master != preferred {
			return true
		}
		_, _ = clients[preferred].Transfer(t.Context(), other) // fails unless that node is master
		return false
	})
	until(other, "an operator's transfer to the preferred node ends the suspension", func(st console.Status) bool {
		if st.Master != "" && st.Master != preferred {
			_, _ = clients[st.Master].Transfer(t.Context(), preferred) // repeated if it fails
		}
		return st.Master == preferred && !isSuspended(st)
	})
}

func TestPreferredNameIsNoMember(t *testing.T) {
	st := replica.Status{Table: &seat.Table{Seats: []seat.Seat{{Name: "127.0.0.1:61619"}}}}
	for preferred, want := range map[string]int{"true": 0, "false": 0, "127.0.0.1:61619": 0, "localhost:61619": 1} {
		n := &Node{cfg: &config.Config{}}
		n.cfg.Store.Preferred = preferred
		var s console.Status
		if n.addPreference(&s, &st); len(s.Notes) != want || want == 1 && !strings.Contains(s.Notes[0], preferred+" is not a member") {
			t.Errorf("preferred=%s: notes %q, want %d", preferred, s.Notes, want)
		}
	}
}
