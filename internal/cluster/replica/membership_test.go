package replica

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// During a joint change, joining identifies the new voter, which is not yet a full member.
func TestJoining(t *testing.T) {
	for _, c := range []struct {
		now, before []uint64
		want        ID
	}{
		{nil, nil, 0},
		{[]uint64{1, 2, 3}, nil, 0},
		{[]uint64{1, 2, 4}, []uint64{1, 2, 3}, 4},
	} {
		if got := joining(&pb.ConfState{Voters: c.now, VotersOutgoing: c.before}); got != c.want {
			t.Errorf("%v after %v: %d joins, want %d", c.now, c.before, got, c.want)
		}
	}
	if got := joining(nil); got != 0 {
		t.Errorf("without a configuration %d joins", got)
	}
}
