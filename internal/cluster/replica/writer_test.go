package replica

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// The writer counts the votes that are not flushed yet, and signals Changed once they are flushed,
// so that the election driver can wait for them. A rejected vote does not count.
func TestUnflushedVote(t *testing.T) {
	n := &Node{}
	n.mu.changed = make(chan struct{})
	n.initStages()
	n.writer.init(n)
	answer := func(kind pb.MessageType, refused bool) *pb.Message {
		return &pb.Message{Responses: []*pb.Message{{Type: kind.Enum(), Reject: &refused}}}
	}
	grant, refusal := answer(pb.MsgVoteResp, false), answer(pb.MsgVoteResp, true)
	n.writer.push(writeTask{msg: refusal})
	if n.writer.votes.Load() != 0 {
		t.Error("a refusal counts as a vote")
	}
	n.writer.push(writeTask{msg: grant})
	if n.writer.votes.Load() != 1 {
		t.Error("a vote does not count")
	}
	changed := n.Changed()
	n.writer.markDurable(grant)
	if n.writer.votes.Load() != 0 {
		t.Error("a flushed vote counts as unflushed")
	}
	select {
	case <-changed:
	default:
		t.Error("Changed was not signalled after the vote was flushed")
	}
}
