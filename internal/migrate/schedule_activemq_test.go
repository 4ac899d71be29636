package migrate

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// By the clock, ActiveMQ has delivered each job 20 seconds ago, at midnight.
func TestActiveMQDecidesWhichRunIsOwed(t *testing.T) {
	cron, hourly := job{cron: "0 0 * * *"}, job{period: hourMillis, repeat: -1}
	for name, c := range map[string]struct {
		job
		next                  time.Duration // after midnight
		moves, awaited, stays int
	}{
		"cron, delivered":    {cron, 24 * time.Hour, 1, 0, 0},
		"cron, behind":       {cron, 0, 0, 1, 0},
		"cron, delayed":      {cron, time.Minute, 0, 0, 1},
		"cron, next delayed": {cron, 25 * time.Hour, 1, 0, 0},
		"hourly, delivered":  {hourly, time.Hour, 1, 0, 0},
		"hourly, behind":     {hourly, 0, 0, 1, 0},
		"hourly, blocked":    {hourly, -time.Hour, 0, 0, 1},
		"hourly, shifted":    {hourly, time.Minute, 1, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			j, due, found := &c.job, time.Now().Add(c.next).UnixMilli(), dueTimes{}
			j.id, j.listed = "ID:h-1-2-3:1:1:1:1", &wire.Message{OriginalDestination: queue("q"), Timestamp: time.Now().UnixMilli() - 5*hourMillis}
			time.Sleep(20 * time.Second) // virtual time
			err := found.search([]string{j.id, "unlisted"}, 0, maxMillis, func(first, last int64, f func(*job)) error {
				if first <= due && due <= last {
					f(j)
				}
				return nil
			})
			found.complete(j, "5.15.3")
			if err != nil || j.due != due || found["unlisted"] != 1 {
				t.Fatalf("%s: found %v, want %d; %v", name, found, due, err)
			}
			m := &mover{opt: &Options{zone: time.UTC}, plan: &Plan{}}
			jobs, err := m.chooseJobs(t.Context(), func(f func(*job)) error { f(j); return nil })
			if err != nil || len(jobs) != c.moves || m.dueSoon != c.awaited || len(m.plan.Left) != c.stays {
				t.Errorf("%s: %d jobs move, %d are awaited, left %v; %v", name, len(jobs), m.dueSoon, m.plan.Left, err)
			}
		})
	}
}

func TestJobWithAnAmbiguousIDStays(t *testing.T) {
	const counted = "ID:h-1-2-3:1:-1:1:1"
	for _, c := range []struct {
		id, property, version string
		stays                 bool
	}{
		{counted, "k", "5.15.3", false},
		{"ID:AMQP_NO_PREFIX:order-1", "k", "5.15.3", true},
		{counted, "redeliveryDelay", "5.15.3", true},
		{counted, "JMS_AMQP_HEADER", "5.15.3", true},
		{counted, "JMS_AMQP_HEADER", "", true},
		{counted, "JMS_AMQP_HEADER", "5.18.3", false},
	} {
		j := &job{id: c.id, delay: hourMillis, properties: []wire.Property{{Name: c.property}}, listed: &wire.Message{OriginalDestination: queue("q")}}
		dueTimes{}.complete(j, c.version)
		m := &mover{opt: &Options{}, plan: &Plan{}}
		jobs, err := m.chooseJobs(t.Context(), func(f func(*job)) error { f(j); return nil })
		if err != nil || (len(jobs) == 0) != c.stays || slices.Contains(m.plan.Left, sharedJobIDs) != c.stays {
			t.Errorf("%+v: %d jobs move, left %v; %v", c, len(jobs), m.plan.Left, err)
		}
	}
}
