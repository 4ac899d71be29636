package replica

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Only a change of the commit index is held, and the next write carries it.
func TestHeldWrite(t *testing.T) {
	var w commitNotifier
	w.init()
	state := func(term, vote, commit uint64) *pb.Message {
		return &pb.Message{Term: &term, Vote: &vote, Commit: &commit}
	}
	withResponse := state(2, 7, 5)
	withResponse.Responses = []*pb.Message{{}}
	for i, step := range []struct {
		m    *pb.Message
		held bool
	}{{state(2, 0, 3), false}, {state(2, 7, 3), false}, {state(2, 7, 4), true}, {withResponse, false}, {state(2, 7, 6), true}} {
		if held := w.holdWrite(step.m); held != step.held || held != (w.write != nil) {
			t.Fatalf("step %d: held is %t, want %t", i, held, step.held)
		}
	}
	entries := &pb.Message{Entries: []*pb.Entry{{}}}
	if w.holdWrite(entries) || w.write != nil || entries.GetTerm() != 2 || entries.GetVote() != 7 || entries.GetCommit() != 6 {
		t.Errorf("the entries have the state %v", entries)
	}

	n := &Node{}
	n.initStages()
	n.writer.init(n)
	w.holdWrite(state(2, 7, 8))
	w.flush(n)
	if q := n.writer.queue; len(q) != 1 || q[0].msg.GetCommit() != 8 {
		t.Errorf("the writer got %v", q)
	}
}

// Offline tools read the stored commit index, so a clean stop must not drop a held write.
func TestStopStoresCommitIndex(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for _, h := range others(c, l) { // the commit then follows the local flush and needs its own write
			h.disk.slow.Store(int64(time.Millisecond))
		}
		<-time.After(time.Second) // let the writes of the election end
		if _, err := l.put(c.batch()); err != nil {
			t.Fatal(err)
		}
		n := l.node
		l.close()
		if stored, last := n.wal.State().Commit, n.wal.LastIndex(); stored != last {
			t.Errorf("the stored commit index is %d, but entry %d was confirmed", stored, last)
		}
		l.start()
	})
}
