package migrate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/schedule"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

const minuteMillis, hourMillis = 60_000, 3_600_000

// A storedJob is the state that Quorate keeps for a job, in its schedule or in its bin.
type storedJob struct {
	*schedule.Plan
	due int64 // 0 after the last delivery
}

func storeJob(t *testing.T, r schedule.Request, now int64, zone *time.Location) *storedJob {
	plan, err := schedule.New(r)
	if err != nil {
		t.Fatal(err)
	}
	return &storedJob{plan, plan.First(now, zone)}
}

// run returns the times at which a scheduler delivers the job in an interval.
func (s *storedJob) run(from, to int64, zone *time.Location) (times []int64) {
	for s.due != 0 && s.due <= to {
		now, deliver := max(s.due, from), false
		if deliver, s.due = s.Step(s.due, now, zone); deliver {
			times = append(times, now)
		}
	}
	return times
}

// randomJob returns a job that has run, was rescheduled, or has waited in the bin or for a full queue, until now.
func randomJob(t *testing.T, r *rand.Rand, now int64) *storedJob {
	pick := func(all ...int64) int64 { return all[r.IntN(len(all))] }
	q := schedule.Request{Cron: []string{"", "0 * * * *", "0 1,23 * * *"}[r.IntN(3)],
		Delay: pick(0, 7, 200) * minuteMillis, Period: pick(0, 1, 25) * minuteMillis, Repeat: int(pick(0, 0, 1, 5))}
	if q.Period > minuteMillis && r.IntN(4) == 0 {
		q.Repeat = -1
	}
	const step = 47 * minuteMillis
	at := now - pick(1, 2, 3, 4)*step
	s := storeJob(t, q, at, time.UTC)
	for ; at < now; at += step {
		if r.IntN(5) > 0 {
			s.run(at, at+step, time.UTC)
		}
		if s.due != 0 && r.IntN(4) == 0 {
			to := at + r.Int64N(4*hourMillis)
			to -= to % pick(1000, minuteMillis, hourMillis)
			s.MoveFrom(s.due, to)
			s.due = to
		}
	}
	return s
}

func TestMovedJobOwesTheSameDeliveries(t *testing.T) {
	outcomes := map[string]int{}
	for seed := range uint64(5000) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			time.Sleep(time.Duration(r.IntN(7200))*time.Second + time.Second/2)
			if s := randomJob(t, r, time.Now().UnixMilli()); s.due != 0 {
				zone := []*time.Location{time.UTC, time.UTC, time.FixedZone("India", 19_800)}[r.IntN(3)]
				moved := compareDeliveries(t, fmt.Sprintf("seed %d, %+v, due %d, to %v", seed, *s.Plan, s.due, zone), s, zone)
				outcomes[fmt.Sprintf("cron %t, moved %t", s.Cron != "", moved)]++
			}
		})
	}
	if len(outcomes) != 4 {
		t.Errorf("an outcome is missing: %v", outcomes)
	}
}

// compareDeliveries migrates and salvages a job to a broker in zone, and reports whether the migration has moved it.
func compareDeliveries(t *testing.T, name string, s *storedJob, zone *time.Location) bool {
	const timeToLive = 1234
	now := time.Now().UnixMilli()
	end := now + 14*hourMillis + 250
	sent := wire.Message{OriginalDestination: queue("q"), Timestamp: 1, Expiration: 1 + timeToLive}
	deliveries := func(w *wire.Message, err error) []int64 {
		if err != nil || w.Expiration-w.Timestamp != timeToLive {
			t.Fatalf("%s: %+v, %v", name, w, err)
		}
		j, _ := readJob(w)
		return storeJob(t, schedule.Request{Cron: j.cron, Delay: j.delay, Period: j.period, Repeat: int(j.repeat)}, now, zone).run(now, end, zone)
	}
	listed := &job{cron: s.Cron, delay: s.Delay, period: s.Period, repeat: int64(s.Repeat), due: s.due, remaining: int64(s.Left()),
		seriesKnown: s.Cron != "", listed: &sent, expiration: sent.Expiration}
	stored := content.Job{Cron: s.Cron, Delay: s.Delay, Period: s.Period, Repeat: int32(s.Repeat), Next: s.due, Due: s.due, OnTime: true}
	if s.Cron == "" {
		stored.Repeat = int32(s.Left())
	}
	s.EachSeries(func(next int64, left int, cronNext int64) {
		listed.series++
		stored.Next, stored.Series = cronNext, append(stored.Series, content.Job{Next: next, Repeat: int32(left), Period: s.Period})
	})
	want := s.run(now, end, zone) // later cron times follow the master's zone, as after a failover

	warnings := 0
	m := &mover{opt: &Options{zone: zone, Say: func(string) { warnings++ }}, plan: &Plan{}}
	moved, err := m.chooseJobs(t.Context(), func(f func(*job)) error { f(listed); return nil })
	if err != nil || len(moved)+len(m.plan.Left)+m.dueSoon != 1 {
		t.Fatalf("%s: the job neither moves nor is reported: %v", name, err)
	}
	if got := deliveries(listed.message(time.Now())); len(moved) == 1 && (len(got) != len(want) || !covers(got, want, 0, end)) {
		t.Fatalf("%s: the migration delivers at\n%v, want\n%v", name, got, want)
	}

	runs, err := m.owedRuns(t.Context(), stored, time.Now())
	var got []int64
	for _, run := range append(runs, stored) {
		got = append(got, deliveries(reschedule(sent, run, time.Now()))...)
	}
	slices.Sort(got)
	announcesMore := warnings > 1 // the first warning is that no broker reports a zone
	// An overdue series continues from its first delivery, which shifts it by less than a period.
	if err != nil || !covers(got, want, s.Period, end) || !announcesMore && len(got) > len(want) {
		t.Fatalf("%s: the salvage delivers at\n%v, want\n%v; %v", name, got, want, err)
	}
	return len(moved) == 1
}

// covers reports whether got has a separate delivery for each of want, which is neither early nor more than late.
func covers(got, want []int64, late, end int64) bool {
	const tie = 100 // a job's simultaneous deliveries are one millisecond apart
	for _, at := range want {
		i, _ := slices.BinarySearch(got, at-tie)
		if i == len(got) || got[i] > at+late+tie {
			return at+late > end
		}
		got = got[i+1:]
	}
	return true
}

func startInZone(t *testing.T, name string, hours int) *testBroker {
	return start(t, master.Config{Name: name, Now: func() time.Time { return time.Now().In(time.FixedZone("", hours*3600)) }})
}

func TestBrokersReportTheNextCronRun(t *testing.T) {
	for name, c := range map[string]struct {
		zone        int
		postponedAt string
		moved       int
	}{
		"same zone":              {zone: 3, moved: 1},
		"other zone":             {zone: 4},
		"postponed":              {zone: 3, postponedAt: "start"},
		"postponed while staged": {zone: 3, postponedAt: "held"},
	} {
		from, to := startInZone(t, "old", 3), startInZone(t, "new", c.zone)
		m := text(queue("q"), "job", wire.Property{Name: propCron, Value: yearlyCron}, wire.Property{Name: "duplicate-id", Value: "d"})
		from.send(m)
		j := from.jobs()[0]
		postpone := func(step string) error {
			if step != c.postponedAt {
				return nil
			}
			j.due, c.postponedAt = j.due+minuteMillis, ""
			return from.node.Broker.Reschedule(t.Context(), j.id, time.UnixMilli(j.due))
		}
		if err := postpone("start"); err != nil || !j.seriesKnown {
			t.Fatalf("%+v, %v", j, err)
		}
		left := move(t, Options{From: from.Broker, To: to.Broker, interrupt: postpone}).Left
		if n := len(to.jobs()); n != c.moved || len(from.jobs()) != 1-n || len(left) != 1-n || n == 0 && !slices.Contains(left, changedCronRun(from.jobs()[0])) {
			t.Errorf("%s: %d jobs have moved; left: %v", name, n, left)
		}
		to = startInZone(t, "salvage", c.zone)
		to.importTwice(&content.Store{Format: "Quorate", Reader: listStore{m}, Jobs: []content.Job{{ID: "j", Cron: j.cron, Next: j.due, Due: j.due, OnTime: true}}})
		if n := len(to.jobs()); n != 2-c.moved {
			t.Errorf("%s: the salvage has scheduled %d jobs", name, n)
		}
	}
}

func TestPortableCron(t *testing.T) {
	for entry, want := range map[string]bool{
		"* * * * *": true, "*/5 * * * *": true, "30 8-11,14 ? * 1-5": true, "0 6 28 * *": true,
		"0 6 15 * 6": false, "10,50 3,9 * * *": false, "0 6 * * 7": false, "0 0 31 * *": false, "0 24 * * *": false, yearlyCron: false,
	} {
		if portableCron.MatchString(entry) != want {
			t.Errorf("%q: want %t", entry, want)
		}
	}
}
