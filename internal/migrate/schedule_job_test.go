package migrate

import (
	"slices"
	"strings"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// TestJobTimes checks the next delivery and the remaining repetitions of a job at a later time.
func TestJobTimes(t *testing.T) {
	const sent = 1_000_000
	for _, c := range []struct {
		name                  string
		delay, period, repeat int64
		now, at, left         int64
		due                   int64 // as Quorate reports it, with one repetition left
	}{
		{"not yet", 5000, 0, 0, 1000, 5000, 0, 0},
		{"late", 5000, 0, 0, 9000, 5000, 0, 0},
		{"before the first", 5000, 100, 3, 1000, 5000, 3, 0},
		{"after the first", 5000, 100, 3, 5050, 5000, 3, 0},
		{"after all", 5000, 100, 3, 9000, 5000, 3, 0},
		{"forever", 0, 100, -1, 1050, 1100, -1, 0},
		{"the period is the delay", 0, 100, 2, 50, 100, 2, 0},
		{"reported", 5000, 100, 3, 50, 700, 1, 700},
		{"reported and late", 5000, 100, 3, 750, 700, 1, 700},
	} {
		j := &job{delay: c.delay, period: c.period, repeat: c.repeat, listed: &wire.Message{Timestamp: sent}}
		if c.due > 0 {
			j.due, j.remaining = sent+c.due, 1
		}
		if at, left := j.next(time.UnixMilli(sent + c.now)); at-sent != c.at || left != c.left {
			t.Errorf("%s: at %d with %d left, want %d with %d", c.name, at-sent, left, c.at, c.left)
		}
	}
}

func TestDelayedRedeliveryKeepsItsCount(t *testing.T) {
	j := &job{listed: &wire.Message{RedeliveryCounter: 3}, properties: []wire.Property{{Name: "redeliveryDelay", Value: int64(1000)}}}
	if m, err := j.message(time.Now()); err != nil || m.RedeliveryCounter != 3 {
		t.Errorf("got %+v, %v, want 3 redeliveries", m, err)
	}
}

// For any properties of a scheduled message, readJob returns an error or a job that converts to a
// valid message.
func FuzzJob(f *testing.F) {
	properties, err := wire.AppendMap(nil, []wire.Property{{Name: propDelay, Value: int64(1)}, {Name: propPeriod, Value: "2"}, {Name: propRepeat, Value: int32(3)}, {Name: propCron, Value: "* * * * *"}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(properties, int64(0))
	f.Fuzz(func(t *testing.T, properties []byte, sent int64) {
		j, err := readJob(&wire.Message{Properties: properties, Timestamp: sent % maxMillis})
		if err != nil {
			return
		}
		now := time.Now()
		j.isDue(now)
		m, err := j.message(now)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := readJob(m); err != nil {
			t.Error(err)
		}
	})
}

func TestMissedRun(t *testing.T) {
	held := time.Date(2030, 1, 1, 5, 30, 30, 0, time.UTC)
	arrived := held.Add(time.Hour)
	for name, c := range map[string]struct {
		job
		deliveries int64
	}{
		"endless":            {job{period: minuteMillis, repeat: -1, due: held.UnixMilli() + 1}, 1},
		"endless, overdue":   {job{period: 2 * hourMillis, repeat: -1, remaining: -1, due: held.UnixMilli() - 1}, 1},
		"endless, not due":   {job{period: 2 * hourMillis, repeat: -1, due: arrived.UnixMilli() + 1}, 0},
		"cron, unknown":      {job{cron: "0 7 * * *"}, 1},
		"cron series":        {job{cron: "0 6 * * *", period: 1000, repeat: 4}, 5},
		"cron, not due":      {job{cron: "0 7 * * *", due: arrived.UnixMilli() + minuteMillis}, 0},
		"cron, reported due": {job{cron: "0 7 * * *", due: arrived.UnixMilli(), remaining: -1}, 1},
	} {
		c.held, c.listed = held, &wire.Message{Timestamp: held.UnixMilli()}
		run := c.missedRun(arrived)
		left := int64(-1)
		if run != nil {
			_, left = run.timing(arrived)
		}
		if left+1 != c.deliveries {
			t.Errorf("%s: got %+v", name, run)
		}
	}
}

// A cron time that passes between the removal and the new schedule would be delivered by neither broker.
func TestCronJobStaysNearItsTime(t *testing.T) {
	six := time.Date(2030, 1, 1, 6, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		due  int64
		now  time.Duration
		want bool
	}{
		{six.UnixMilli(), -2 * time.Second, true},
		{six.UnixMilli(), -time.Minute, false},
	} {
		if j := (&job{cron: "0 6 * * *", due: c.due}); j.isDue(six.Add(c.now)) != c.want {
			t.Errorf("%+v: wrong result", c)
		}
	}
}

// ActiveMQ keeps the repetitions that became due while it was down, and does not report their number.
func TestEstimatedRepetitions(t *testing.T) {
	for age, moves := range map[time.Duration]bool{30 * time.Minute: true, 150 * time.Minute: false, 20 * time.Hour: false} {
		j := &job{period: time.Hour.Milliseconds(), repeat: 5, listed: &wire.Message{OriginalDestination: queue("q"), Timestamp: time.Now().Add(-age).UnixMilli()}}
		m := &mover{opt: &Options{}, plan: &Plan{}}
		jobs, err := m.chooseJobs(t.Context(), func(f func(*job)) error { f(j); return nil })
		if err != nil || (len(jobs) == 1) != moves || (len(m.plan.Left) == 0) != moves {
			t.Errorf("after %v, %d jobs move; left %v; %v", age, len(jobs), m.plan.Left, err)
		}
	}
}

// ActiveMQ would add the delay or the period to the next run, and skip the runs in between.
func TestMovedCronJobIsNotPostponed(t *testing.T) {
	for repeat, want := range map[int64]int64{0: 0, 5: 60_000} {
		m, err := (&job{cron: "* * * * *", delay: 60_000, period: 60_000, repeat: repeat, listed: &wire.Message{}}).message(time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if j, err := readJob(m); err != nil || j.delay != want || j.period != want {
			t.Errorf("with %d repetitions: %+v, %v", repeat, j, err)
		}
	}
}

// ActiveMQ 5.15.3 adds the delay to the next half second.
func TestJobsShareADueTimeAtActiveMQ(t *testing.T) {
	for i := range int64(500) {
		now := time.UnixMilli(7 * i)
		if delay, _ := (&job{due: 20_001 + i, toActiveMQ: true}).timing(now); (now.UnixMilli()+500)/500*500+delay != 21_500 {
			t.Fatalf("job %d has the delay %d", i, delay)
		}
	}
}

func TestJobOfRefusedSenderStays(t *testing.T) {
	from, _, o := startBrokers(t)
	delay := wire.Property{Name: propDelay, Value: int64(3_600_000)}
	from.send(text(queue("q"), "refused", delay), text(queue("q"), "allowed", delay))
	conn := from.client("")
	m := &mover{opt: &o, from: conn, to: conn, plan: &Plan{}}
	jobs, err := m.chooseJobs(testContext(t), func(f func(*job)) error {
		return conn.eachJob(testContext(t), func(j *job) {
			refused := wire.Property{Name: propRefused, Value: strings.HasSuffix(string(j.listed.Content), "refused")}
			all, _ := wire.DecodeMap(j.listed.Properties)
			j.listed.Properties, _ = wire.AppendMap(nil, append(all, refused))
			f(listedJob(j.listed))
		})
	})
	if err != nil || len(jobs) != 1 || !strings.HasSuffix(string(jobs[0].listed.Content), "allowed") || !slices.Contains(m.plan.Left, refusedJobs) {
		t.Fatalf("chose %d jobs (%v) and left %v, want only the allowed job", len(jobs), err, m.plan.Left)
	}
}
