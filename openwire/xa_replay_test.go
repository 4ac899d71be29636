package openwire

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/openwire/wire"
)

// TestXAReplayDetection begins an XA branch after a reconnect, with various commands in between.
// Some of those commands show the broker that the client has finished replaying its state, so that
// the branch is new.
func TestXAReplayDetection(t *testing.T) {
	x, local, session := branchID("x"), &wire.LocalTransactionID{Value: 1}, &wire.SessionInfo{}
	begin := &wire.TransactionInfo{TransactionID: branchID("other"), Step: wire.Begin}
	for _, c := range []struct {
		name     string
		before   []wire.Data
		repeated bool
	}{
		{"nothing", nil, true},
		{"its sessions", []wire.Data{session, &wire.ProducerInfo{}, &wire.ConsumerInfo{}, session, &wire.KeepAliveInfo{}}, true},
		{"another branch", []wire.Data{session, begin, &wire.Message{TransactionID: branchID("other")}, &wire.RemoveInfo{ObjectID: &wire.ProducerID{}}}, true},
		{"a session after another branch", []wire.Data{begin, session}, false},
		{"a message outside of transactions", []wire.Data{&wire.Message{}}, false},
		{"an acknowledgement", []wire.Data{&wire.MessageAck{}}, false},
		{"a consumer that may receive", []wire.Data{session, &wire.ConsumerControl{}}, false},
		{"a commit in one phase", []wire.Data{&wire.TransactionInfo{TransactionID: local, Step: wire.CommitOnePhase}}, false},
		{"a rollback", []wire.Data{&wire.TransactionInfo{TransactionID: branchID("other"), Step: wire.Rollback}}, true},
		{"a rollback after a failed prepare", []wire.Data{&wire.TransactionInfo{TransactionID: branchID("refused"), Step: wire.Rollback}}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := xaReplay{until: time.Now().Add(time.Hour)}
			s.noteFailedPrepare(branchID("refused"))
			for _, d := range append(c.before, &wire.TransactionInfo{TransactionID: x, Step: wire.Begin}) {
				s.note(d)
			}
			if got := s.take(x); got != c.repeated {
				t.Errorf("repeated: %v, want %v", got, c.repeated)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		s := xaReplay{until: time.Now().Add(replayWindow)}
		time.Sleep(replayWindow + 1)
		if s.note(begin); s.take(branchID("other")) {
			t.Error("a branch that begins after the replay window was treated as replayed")
		}
	})
}

// TestManyRepeatedBranches checks that replayed branches do not count against the limit for new
// branches. For its whole lifetime, a client replays every branch that another of its connections
// has completed.
func TestManyRepeatedBranches(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, broker.Config{}, Options{})
		p := login(t, address, "c", failover(true))
		var replay []wire.Data
		for i := range 10_001 {
			replay = append(replay, &wire.TransactionInfo{TransactionID: branchID(fmt.Sprint(i)), Step: wire.Begin})
		}
		p.write(replay...)
		p.consume("out", 1, 10) // ends the replay
		p.sendInBranch(branchID("new"), "1")
		p.steps(branchID("new"), wire.Prepare, "vote 0", wire.CommitTwoPhase, "done")
		p.receive("1")
	})
}
