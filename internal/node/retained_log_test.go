package node

import (
	"testing"

	"github.com/quorate/quorate/internal/config"
)

func TestRetentionLimit(t *testing.T) {
	for _, c := range []struct {
		name              string
		election          config.Election
		size, usage, want int64
	}{
		{"standalone", config.Alone, 8 << 30, 100 << 30, 8 << 30},
		{"small store limit", config.Alone, 8 << 30, 1 << 30, 128 << 20},
		{"disabled", config.Alone, 0, 100 << 30, 0},
		{"members have not reported", config.Peers, 8 << 30, 100 << 30, 0},
	} {
		var r retention
		r.init(&config.Config{Store: config.Store{Election: c.election, RetainedLogSize: c.size}, Usage: config.Usage{Store: c.usage}})
		if got := r.limit(); got != c.want {
			t.Errorf("%s: limit %d, want %d", c.name, got, c.want)
		}
	}
}
