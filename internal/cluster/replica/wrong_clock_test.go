package replica

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/wallclock"
)

// restartWithSkew restarts a host with a clock that the result can move.
func (h *host) restartWithSkew(by time.Duration) *atomic.Int64 {
	skew := new(atomic.Int64)
	skew.Store(int64(by))
	h.close()
	h.tweak = func(cfg *Config) {
		cfg.Clock = wallclock.New(func() time.Time { return time.Now().Add(time.Duration(skew.Load())) })
	}
	h.start()
	return skew
}

func TestWrongClockIsUnfit(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		wrong, right := others(c, l)[0], others(c, l)[1]
		skew := wrong.restartWithSkew(-time.Hour)
		id := wrong.node.Status().ID
		c.eventually("the node follows", func() bool { return wrong.node.Status().Leader != 0 })
		<-time.After(50 * time.Millisecond)
		const want = "it has a wrong clock: 1h0m0s behind the majority's"
		if err := l.node.Transfer(t.Context(), id); !errors.Is(err, ErrNobody) || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("the transfer returned %v, want %q", err, want)
		}
		if err := l.node.HandOver(t.Context()); err != nil || c.leader() != right {
			t.Errorf("the handover returned %v, and %s leads", err, c.leader().name)
		}
		skew.Store(int64(3 * time.Second))
		<-time.After(time.Second)
		if err := right.node.Transfer(t.Context(), id); err != nil {
			t.Errorf("after the correction: %v", err)
		}
	})
}

// A report that has waited in a link, or for a paused process, has an old time.
func TestOldReportIsNoWrongClock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := Node{cfg: Config{Clock: wallclock.New(time.Now)}}
		old := clockReport{wallclock.Reading{Millis: time.Now().UnixMilli(), Agreed: true}, link.Now()}
		<-time.After(time.Hour)
		n.observeClock(1, old)
		n.observeClock(2, clockReport{Reading: old.Reading})
		if ahead := n.cfg.Clock.Compare([]uint64{1, 2}); ahead != 0 {
			t.Errorf("the clock is reported %v ahead", ahead)
		}
	})
}

func TestReportWithoutClock(t *testing.T) {
	sent := report{MemberName: "a", Obstacle: "b"}
	b := sent.encode()
	const clockFields = 3 // of one byte each
	if got, err := decodeReport(b[:len(b)-clockFields]); err != nil || got != sent {
		t.Errorf("got %+v and %v", got, err)
	}
}
