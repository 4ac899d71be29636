package election

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
)

// scenario is the state of one node in a test scenario. Nodes are named by letters: a is 1, b is 2.
type scenario struct {
	e  Elector
	in Input
	st replica.Status
}

func node(s string) replica.ID {
	if s == "-" {
		return 0
	}
	return replica.ID(s[0]-'a') + 1
}

func (s *scenario) members(names []string) {
	t := &membership.Table{Replicas: len(names)}
	for _, n := range names {
		name, vacant := strings.CutSuffix(n, "(vacant)")
		t.Members = append(t.Members, membership.Member{Name: name, ID: uint64(node(name)), Vacant: vacant})
	}
	s.st.Table, s.st.Founded = t, true
}

func (s *scenario) peer(id replica.ID) *replica.PeerStatus {
	i := slices.IndexFunc(s.st.Peers, func(p replica.PeerStatus) bool { return p.ID == id })
	if i < 0 {
		i = len(s.st.Peers)
		s.st.Peers = append(s.st.Peers, replica.PeerStatus{ID: id, Up: true, Reported: true, Founded: true})
	}
	return &s.st.Peers[i]
}

var roles = map[string]replica.Role{
	"follower": replica.Follower, "candidate": replica.Candidate, "leader": replica.Leader, "learner": replica.Learner,
}

func position(v string) (term uint64, index wal.Index) {
	a, b, _ := strings.Cut(v, "/")
	term, _ = strconv.ParseUint(a, 10, 64)
	i, _ := strconv.ParseUint(b, 10, 64)
	return term, wal.Index(i)
}

func (s *scenario) self(a datadriven.CmdArg) {
	v := ""
	if len(a.Vals) > 0 {
		v = a.Vals[0]
	}
	switch a.Key {
	case "id":
		s.st.ID = node(v)
	case "members":
		s.members(a.Vals)
	case "role":
		s.st.Role = roles[v]
	case "leader":
		s.st.Leader = node(v)
	case "term":
		s.st.Term, _ = strconv.ParseUint(v, 10, 64)
	case "at":
		s.st.LastTerm, s.st.LastIndex = position(v)
	case "weight":
		s.e.Weight, _ = strconv.Atoi(v)
	case "ineligible":
		s.st.Unfit = v
	case "stuck":
		s.st.Stuck = v == "true"
	case "voting":
		s.st.Voting = v == "true"
	case "failed":
		s.st.Failed = errors.New(v)
	case "blocked":
		s.in.Gate.BlockReason = v
	case "unregistered":
		s.in.LeaderUnregistered = v == "true"
	}
}

func (s *scenario) change(p *replica.PeerStatus, a datadriven.CmdArg) {
	v := ""
	if len(a.Vals) > 0 {
		v = a.Vals[0]
	}
	switch a.Key {
	case "up":
		p.Up = v == "true"
	case "heard":
		p.Heard, _ = time.ParseDuration(v)
	case "reported":
		p.Reported = v == "true"
	case "at":
		p.LastTerm, p.LastIndex = position(v)
	case "leader":
		p.Leader = node(v)
	case "weight":
		p.Weight, _ = strconv.Atoi(v)
	case "ineligible":
		p.Unfit = v == "true"
	}
}

// run executes one command. The commands self and peer change the state, and decide calls the
// Elector.
func (s *scenario) run(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "self":
		for _, a := range d.CmdArgs {
			s.self(a)
		}
	case "peer":
		p := s.peer(node(d.CmdArgs[0].Key))
		for _, a := range d.CmdArgs[1:] {
			s.change(p, a)
		}
	case "decide":
		now, err := time.ParseDuration(d.CmdArgs[0].Key)
		if err != nil {
			t.Fatal(err)
		}
		s.in.Now, s.in.Status = now, &s.st
		got := s.e.Decide(s.in)
		var b strings.Builder
		if got.ForgetLeader {
			fmt.Fprintf(&b, "forget leader: %s\n", got.LossReason)
		}
		if got.Campaign {
			b.WriteString("campaign\n")
		}
		if got.AwaitsPositions {
			b.WriteString("waits for positions\n")
		}
		if got.BlockReason != "" {
			fmt.Fprintf(&b, "blocked (noQuorum=%v): %s\n", got.NoQuorum, got.BlockReason)
		}
		fmt.Fprintf(&b, "next: %v\n", got.Next)
		return b.String()
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	return "ok\n"
}

func TestElector(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &scenario{e: Elector{Random: func(n int64) int64 { return n / 2 }}}
		datadriven.RunTest(t, path, s.run)
	})
}

// A master stops after a transfer. The node that votes for its successor must not depose it.
func TestVoterWaitsForTheWinner(t *testing.T) {
	s := scenario{e: Elector{Weight: 2, Random: func(int64) int64 { return 0 }}}
	s.members([]string{"a", "b", "c"})
	s.st.ID, s.st.Leader, s.st.Term, s.in.Status = node("c"), node("a"), 4, &s.st
	s.peer(node("a")).Up = false
	s.peer(node("b")).Role = replica.Candidate
	s.e.Decide(s.in)
	s.st.Leader, s.st.Term = 0, 5
	for _, s.in.Now = range []time.Duration{0, heartbeatWait - 1, heartbeatWait} {
		if d := s.e.Decide(s.in); d.Campaign != (s.in.Now == heartbeatWait) {
			t.Errorf("after %v: %+v", s.in.Now, d)
		}
	}
}

// A slow pre-vote has used up the retry delay. The candidate must still wait for its votes.
func TestCandidateWaitsForItsVotes(t *testing.T) {
	s := scenario{e: Elector{Weight: 2, Random: func(int64) int64 { return 0 }}}
	s.members([]string{"a", "b", "c"})
	s.st.ID, s.st.Term, s.in.Status = node("c"), 4, &s.st
	s.peer(node("b")).Up = true
	if !s.e.Decide(s.in).Campaign {
		t.Fatal("the node does not campaign")
	}
	s.st.Role, s.st.Term = replica.Candidate, 5
	for _, since := range []time.Duration{0, heartbeatWait - 1, heartbeatWait} {
		s.in.Now = 2*time.Second + since
		if d := s.e.Decide(s.in); d.Campaign != (since == heartbeatWait) {
			t.Errorf("after %v: %+v", since, d)
		}
	}

	s.st.Term, s.peer(node("b")).Role, s.in.Now = 6, replica.Candidate, 3*time.Second
	if d := s.e.Decide(s.in); !d.Campaign {
		t.Errorf("with a rival, only the random retry delay counts: %+v", d)
	}
}
