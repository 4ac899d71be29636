package node

import (
	"testing"

	"github.com/quorate/quorate/internal/config"
)

func TestRetentionLimit(t *testing.T) {
	for _, c := range []struct {
		name              string
		size, usage, want int64
	}{
		{"configured size", 8 << 30, 100 << 30, 8 << 30},
		{"small store limit", 8 << 30, 1 << 30, 128 << 20},
		{"disabled", 0, 100 << 30, 0},
	} {
		cfg := &config.Config{Store: config.Store{RetainedLogSize: c.size}, Usage: config.Usage{Store: c.usage}}
		if got := retainedLogLimit(cfg); got != c.want {
			t.Errorf("%s: limit %d, want %d", c.name, got, c.want)
		}
	}
}
