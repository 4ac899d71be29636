package master

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/storage/store"
)

func TestLevelRisesWhenTheLastMemberIsUpgraded(t *testing.T) {
	simulate(t, "mixed cluster", func(t *testing.T) {
		var upgraded atomic.Bool
		r := newRig(t, func(c *Config) { c.MembersUpgraded = upgraded.Load })
		soon, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := r.b.AwaitLevel(soon); !errors.Is(err, context.DeadlineExceeded) || r.st.Level() != store.PreviousLevel {
			t.Fatalf("the mixed cluster has format level %d: %v", r.st.Level(), err)
		}
		if err := r.b.SetRecord(t.Context(), "name", "value"); !errors.Is(err, store.ErrLevel) {
			t.Errorf("a record in the mixed cluster: %v", err)
		}
		upgraded.Store(true)
		r.must(r.b.AwaitLevel(t.Context()))
		r.must(r.b.SetRecord(t.Context(), "name", "value"))
		if got := r.b.Record("name"); got != "value" {
			t.Errorf("the record is %q", got)
		}
	})
}
