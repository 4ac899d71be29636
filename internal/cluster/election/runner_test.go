package election

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// fakeReplica is a Replica and a View that the test controls. Campaign and ForgetLeader behave as in raft,
// except that no node votes.
type fakeReplica struct {
	mu       sync.Mutex
	st       replica.Status
	gate     Gate
	leaseEnd time.Time // ForgetLeader has no effect before this time
	changed  chan struct{}
	calls    []string
	began    time.Time
	log      bytes.Buffer
}

func (s *fakeReplica) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(p)
}

func (s *fakeReplica) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *fakeReplica) record(call string) {
	s.calls = append(s.calls, call+" "+time.Since(s.began).Round(time.Millisecond).String())
}

func (s *fakeReplica) Status() replica.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.st
	st.Peers = slices.Clone(s.st.Peers)
	return st
}

func (s *fakeReplica) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

func (s *fakeReplica) ForgetLeader() {
	s.mu.Lock()
	s.record("forget")
	held := time.Now().Before(s.leaseEnd)
	s.mu.Unlock()
	if !held {
		s.set(func() { s.st.Leader = 0 })
	}
}

func (s *fakeReplica) Campaign() {
	s.set(func() { s.record("campaign"); s.st.Role = replica.Candidate })
}

func (s *fakeReplica) Gate() Gate {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gate
}

func (s *fakeReplica) Unregistered(replica.ID) bool { return false }
func (s *fakeReplica) JoinOrder(replica.ID) uint64  { return 0 }

// lines returns the messages logged since the last call.
func (s *fakeReplica) lines() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	lines := strings.Split(strings.TrimSpace(s.log.String()), "\n")
	s.log.Reset()
	return lines
}

// takeCalls returns and clears the recorded calls.
func (s *fakeReplica) takeCalls() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := s.calls
	s.calls = nil
	return calls
}

// messageHandler is a log handler that prints only the message.
type messageHandler struct {
	slog.Handler
	s *fakeReplica
}

func (b messageHandler) Enabled(context.Context, slog.Level) bool { return true }
func (b messageHandler) Handle(_ context.Context, r slog.Record) error {
	_, err := b.s.Write([]byte(r.Message + "\n"))
	return err
}

// runElection calls f while Run is running for the first of three nodes. That node follows the
// second node.
func runElection(t *testing.T, f func(t *testing.T, s *fakeReplica)) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeReplica{changed: make(chan struct{}), began: time.Now()}
		s.st = replica.Status{ID: 1, Role: replica.Follower, Founded: true, Term: 5, LastTerm: 5, LastIndex: 100, Leader: 2,
			Table: &membership.Table{Replicas: 3, Members: []membership.Member{{Name: "a", ID: 1}, {Name: "b", ID: 2}, {Name: "c", ID: 3}}}}
		for _, id := range []replica.ID{2, 3} {
			s.st.Peers = append(s.st.Peers, replica.PeerStatus{ID: id, Up: true, Reported: true, Founded: true, LastTerm: 5, LastIndex: 100, Leader: 2})
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- Run(ctx, s, s, 0, slog.New(messageHandler{s: s})) }()
		synctest.Wait()
		f(t, s)
		cancel()
		if err := <-done; err != context.Canceled {
			t.Errorf("Run ended with %v", err)
		}
	})
}

func checkEqual(t *testing.T, label string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s:\n got %q\nwant %q", label, got, want)
	}
}

func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestRunFailover(t *testing.T) {
	runElection(t, func(t *testing.T, s *fakeReplica) {
		advance(500 * time.Millisecond)
		checkEqual(t, "calls while the master is up", s.takeCalls())
		s.set(func() { s.st.Peers[0].Up = false; s.st.Peers[1].Leader = 0 })
		synctest.Wait()
		checkEqual(t, "calls when the master's connection breaks", s.takeCalls(), "forget 500ms", "campaign 500ms")
		checkEqual(t, "lines", s.lines(),
			"Previously elected master is not online, staring new election", "Lost the master", "Starting an election")
		s.set(func() { s.st.Role, s.st.Leader, s.st.Term = replica.Leader, 1, 6 })
		advance(time.Minute)
		checkEqual(t, "calls as master", s.takeCalls())
	})
}

// TestRunLease checks that a node does not campaign while the leader's lease prevents it from
// dropping the leader.
func TestRunLease(t *testing.T) {
	runElection(t, func(t *testing.T, s *fakeReplica) {
		s.set(func() {
			s.leaseEnd = time.Now().Add(300 * time.Millisecond)
			s.st.Peers[0].Heard = 2 * time.Second
			s.st.Peers[1].Leader = 0
		})
		advance(250 * time.Millisecond)
		checkEqual(t, "calls during the lease", s.takeCalls(), "forget 0s", "forget 200ms")
		checkEqual(t, "lines", s.lines(), "Previously elected master is not online, staring new election", "Lost the master")
		advance(200 * time.Millisecond)
		checkEqual(t, "calls after the lease", s.takeCalls(), "forget 400ms", "campaign 400ms")
	})
}

func TestRunTooFew(t *testing.T) {
	runElection(t, func(t *testing.T, s *fakeReplica) {
		s.set(func() { s.st.Peers[0].Up, s.st.Peers[1].Up = false, false })
		advance(10 * time.Second)
		for _, c := range s.takeCalls() {
			if strings.HasPrefix(c, "campaign") {
				t.Errorf("%s without connections to a quorum", c)
			}
		}
		checkEqual(t, "lines", s.lines(),
			"Previously elected master is not online, staring new election", "Lost the master",
			"Not enough cluster members connected to elect a master.",
			"There is no master, and this node cannot start an election: 1 of 3 nodes are connected, 2 are needed; missing: b, c")
		s.set(func() { s.st.Peers[1].Up, s.gate = true, Gate{BlockReason: "few members", NoQuorum: true} })
		advance(time.Second)
		checkEqual(t, "lines while the gate is closed", s.lines(), "There is no master, and this node cannot start an election: few members")
		s.set(func() { s.gate = Gate{}; s.st.Peers[1].Leader = 0 })
		synctest.Wait()
		if calls := s.takeCalls(); len(calls) != 1 || !strings.HasPrefix(calls[0], "campaign") {
			t.Errorf("calls with the gate open: %q", calls)
		}
	})
}

// TestRunWaitsForPositions checks that a node delays its campaign while another voter still follows
// the old master.
func TestRunWaitsForPositions(t *testing.T) {
	runElection(t, func(t *testing.T, s *fakeReplica) {
		s.set(func() { s.st.Peers[0].Up = false })
		advance(time.Second / 10)
		checkEqual(t, "calls", s.takeCalls(), "forget 0s", "campaign 30ms")
		checkEqual(t, "lines", s.lines(),
			"Previously elected master is not online, staring new election", "Lost the master",
			"Not enough cluster members have reported their update positions yet.", "Starting an election")
	})
}
