package master

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
)

// newSkewedRig returns a rig whose clock is ahead by the duration in skew.
func newSkewedRig(t *testing.T) (r *rig, skew *atomic.Int64) {
	skew = new(atomic.Int64)
	return newRig(t, func(c *Config) {
		c.Now = func() time.Time { return time.Now().Add(time.Duration(skew.Load())) }
	}), skew
}

func TestRepeatingJobSurvivesWrongClock(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for name, schedule := range map[string][]message.Property{
		"period": {{Name: propPeriod, Value: "60000"}, {Name: propRepeat, Value: "-1"}},
		"cron":   {{Name: propCron, Value: "* * * * *"}},
	} {
		for _, failover := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				r, skew := newSkewedRig(t)
				ticks, later := queueNamed("ticks"), queueNamed("later")
				m := persistent(ticks, "tick")
				m.Properties = schedule
				c := r.connect("")
				c.send(m, nil)
				m = delayed(later, "much later", int(2*year/time.Millisecond))
				m.Properties = append(m.Properties, message.Property{Name: propPeriod, Value: "1000"}, message.Property{Name: propRepeat, Value: "5"})
				c.send(m, nil)
				skew.Store(int64(year))
				<-time.After(3 * time.Minute)
				r.quiet()
				if skew.Store(0); failover {
					r.failover()
				}
				before := r.st.Usage().Messages
				<-time.After(10 * time.Minute)
				if got := r.st.Usage().Messages - before; got < 9 || got > 10 {
					t.Errorf("%s, failover %t: %d deliveries in ten minutes, want one a minute", name, failover, got)
				}
			})
		}
	}
}

func TestHistoryDoesNotRunBackwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, skew := newSkewedRig(t)
		q, began := queueNamed("q"), time.Now()
		consume := func(i int, body string) {
			c := r.connect("c")
			c.sends(q, i, i)
			c.subscribe(broker.Spec{Destination: q})
			ack(t, c.expect(body)[0], false)
			r.quiet()
		}
		<-time.After(time.Minute)
		consume(1, "1")
		skew.Store(int64(-time.Hour))
		r.failover()
		consume(2, "2")
		r.wantHistory(history.Query{Queue: "q", From: began}, "1 c c", "2 c c")
	})
}

func TestHistoryTime(t *testing.T) {
	var h historyTime
	day := maxStandstill.Milliseconds()
	for _, c := range [][2]int64{{5 * day, 5 * day}, {4 * day, 5 * day}, {6 * day, 6 * day}, {day, day}, {day + 1, day + 1}} {
		if got := h.advance(c[0]); got != c[1] {
			t.Errorf("at %d: %d, want %d", c[0], got, c[1])
		}
	}
}
