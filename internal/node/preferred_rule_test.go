package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
)

// A preferenceScene evaluates the rule of node a once per second of virtual time. At first, a is the
// master, and b is a healthy preferred slave.
type preferenceScene struct {
	rule  preferenceRule
	st    replica.Status
	b, c  *replica.PeerStatus
	now   time.Duration
	delay string // of the last decision
}

func newPreferenceScene() *preferenceScene {
	s := &preferenceScene{rule: preferenceRule{times: defaultPreferenceTimes}}
	s.st = replica.Status{ID: 1, MemberName: "a", Role: replica.Leader, Leader: 1, Term: 1}
	for i, name := range []string{"b", "c"} {
		s.st.Peers = append(s.st.Peers, replica.PeerStatus{ID: replica.ID(i + 2), MemberName: name, Up: true, Leader: 1, Disk: replica.Disk{Room: 1}})
	}
	s.b, s.c = &s.st.Peers[0], &s.st.Peers[1]
	s.b.Preference = replica.Preferred
	return s
}

// run advances the time until the rule asks for a transfer, for at most limit. It returns the target
// and the elapsed time.
func (s *preferenceScene) run(limit time.Duration) (to string, after time.Duration) {
	start := s.now
	for ; s.now-start < limit; s.now += time.Second {
		d := s.rule.decide(&s.st, s.st.Role == replica.Leader, s.now)
		if s.delay = d.delay; d.transferTo != "" {
			return d.transferTo, s.now - start
		}
	}
	return "", limit
}

func (s *preferenceScene) elect(id replica.ID) {
	s.st.Term++
	s.st.Leader, s.st.Role = id, replica.Follower
	if id == s.st.ID {
		s.st.Role = replica.Leader
	}
}

func (s *preferenceScene) expect(t *testing.T, want string, wantAfter time.Duration) {
	t.Helper()
	if to, after := s.run(24 * time.Hour); to != want || after != wantAfter {
		t.Fatalf("transfer to %q after %v, want %q after %v", to, after, want, wantAfter)
	}
}

// No transfer begins during an obstacle. The settle time starts again after it, however short it was.
func TestPreferenceObstacles(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*preferenceScene)
		delay  string
	}{
		"down":                  {func(s *preferenceScene) { s.b.Up = false }, ""},
		"not preferred":         {func(s *preferenceScene) { s.b.Preference = replica.NotPreferred }, ""},
		"suspended":             {func(s *preferenceScene) { s.b.Preference = replica.PreferenceSuspended }, ""},
		"another is suspended":  {func(s *preferenceScene) { s.c.Preference = replica.PreferenceSuspended }, ""},
		"master also preferred": {func(s *preferenceScene) { s.st.Preference = replica.Preferred }, ""},
		"not the master":        {func(s *preferenceScene) { s.elect(3) }, ""},
		"damaged":               {func(s *preferenceScene) { s.b.Unrepaired = true }, "damaged data"},
		"ineligible":            {func(s *preferenceScene) { s.b.Unfit = true }, "not eligible"},
		"drained":               {func(s *preferenceScene) { s.b.Edge = replica.Edge{Runs: true, Admitted: true, Draining: true} }, "drained"},
		"ports closed":          {func(s *preferenceScene) { s.b.Edge.Runs = true }, "does not accept clients"},
		"learner":               {func(s *preferenceScene) { s.st.Learners = []replica.ID{2} }, "not a voting slave"},
		"behind":                {func(s *preferenceScene) { s.b.Behind = true }, "not caught up"},
		"lagging":               {func(s *preferenceScene) { s.b.Late = 3 * time.Second }, "not caught up"},
		"silent":                {func(s *preferenceScene) { s.b.Heard = 3 * time.Second }, "not caught up"},
		"disk full":             {func(s *preferenceScene) { s.b.Disk.Room = 0 }, "disk is full"},
		"membership change":     {func(s *preferenceScene) { s.st.Joining = 3 }, "membership"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, lasts := range []time.Duration{time.Second, time.Hour} {
				s := newPreferenceScene()
				healthy, peers := s.st, slices.Clone(s.st.Peers)
				s.run(59 * time.Second)
				c.change(s)
				if to, _ := s.run(lasts); to != "" || !strings.Contains(s.delay, c.delay) || (s.delay == "") != (c.delay == "") {
					t.Fatalf("transfer to %q, delay %q", to, s.delay)
				}
				s.st = healthy
				copy(s.st.Peers, peers)
				s.expect(t, "b", time.Minute)
			}
		})
	}
}

func TestPreferenceBacksOffAfterFailedTransfers(t *testing.T) {
	s := newPreferenceScene()
	s.expect(t, "b", time.Minute)
	s.expect(t, "b", 10*time.Minute) // a third node won the election, and a is master again
	for _, minutes := range []time.Duration{20, 40, 80, 160, 160} {
		s.rule.failed(s.now)
		s.expect(t, "b", minutes*time.Minute)
	}
}

// A preferred node that fails soon after each takeover gets leadership less and less often, even if
// another master made the transfer. One stable term ends the back-off.
func TestPreferenceBacksOffFromFlappingMaster(t *testing.T) {
	s := newPreferenceScene()
	s.elect(3)
	s.run(time.Minute)
	for _, c := range []struct{ stays, next time.Duration }{
		{time.Minute, 20 * time.Minute}, {9 * time.Minute, 40 * time.Minute}, {11 * time.Minute, time.Minute}, {time.Minute, 20 * time.Minute},
	} {
		s.elect(2)
		s.run(c.stays)
		s.elect(1)
		s.expect(t, "b", c.next)
	}
}

// In a rolling upgrade, a node starts under the preferred master, which restarts soon after.
func TestPreferenceAfterRollingRestart(t *testing.T) {
	s := newPreferenceScene()
	s.elect(2)
	s.run(time.Minute)
	s.elect(1)
	s.expect(t, "b", time.Minute)
}

func TestPreferenceChoosesLongestHealthyNode(t *testing.T) {
	s := newPreferenceScene()
	s.c.Preference, s.b.Behind = replica.Preferred, true
	s.run(20 * time.Second)
	s.b.Behind = false
	s.expect(t, "c", 40*time.Second)
}

func TestPreferenceDiscardsNoMessages(t *testing.T) {
	s, loss := newPreferenceScene(), "a backlog"
	s.rule.loss = func(*replica.Status) string { return loss }
	if to, _ := s.run(time.Hour); to != "" || s.delay != "b: a backlog" {
		t.Fatalf("transfer to %q, delay %q", to, s.delay)
	}
	loss = ""
	s.expect(t, "b", 0)
}
