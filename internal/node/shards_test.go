package node

import "testing"

func TestShardCount(t *testing.T) {
	for processors, want := range map[int]int{1: 4, 2: 4, 4: 4, 7: 4, 8: 8, 12: 12, 15: 12, 16: 16, 256: 16} {
		if got := shardCount(processors); got != want {
			t.Errorf("%d processors: %d shards, want %d", processors, got, want)
		}
	}
}
