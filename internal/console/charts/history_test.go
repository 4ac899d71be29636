package charts

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/replica"
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// A fake is a master with a history. A test changes its queues between samples.
type fake struct {
	*History
	now     time.Time // of the last sample
	queues  []master.Activity
	gauges  Gauges
	oldest  map[string]master.OldestMessage
	lookups int
}

func newFake(queues int) *fake {
	f := &fake{History: New(), now: epoch.Add(-Interval), queues: make([]master.Activity, queues)}
	for i := range f.queues {
		f.queues[i] = master.Activity{Queue: fmt.Sprint("q", i), Exits: make([]uint64, len(exitKeys))}
	}
	return f
}

func (f *fake) SampleActivity(fn func(*master.Activity)) (master.Activity, bool) {
	total := master.Activity{Exits: make([]uint64, len(exitKeys))}
	for i := range f.queues {
		q := &f.queues[i]
		fn(q)
		total.Pending, total.Enqueued, total.Left = total.Pending+q.Pending, total.Enqueued+q.Enqueued, total.Left+q.Left
		for r, n := range q.Exits {
			total.Exits[r] += n
		}
		q.Enqueued, q.Left = 0, 0
	}
	return total, true
}

func (f *fake) OldestMessage(_ context.Context, queue string) (master.OldestMessage, error) {
	f.lookups++
	return f.oldest[queue], nil
}

func (f *fake) exit(queue int, r ledger.Reason, n uint64) {
	f.queues[queue].Exits[r] += n
	f.queues[queue].Left += n
}

func (f *fake) sample() []byte {
	f.now = f.now.Add(Interval)
	return f.Sample(context.Background(), f, &f.gauges, f.now, Interval)
}

func (f *fake) has(queue string) bool {
	_, ok := f.Queue(queue, Ranges[0], f.now)
	return ok
}

// wantTail checks the last points of a series.
func wantTail(t *testing.T, all []Series, key, want string) {
	t.Helper()
	i := slices.IndexFunc(all, func(s Series) bool { return strings.TrimSuffix(s.Name+":"+s.Label, ":") == key })
	if i < 0 {
		t.Fatalf("no series %s", key)
	}
	points := all[i].Points
	if got := fmt.Sprint(points[len(points)-len(strings.Fields(want)):]); got != "["+want+"]" {
		t.Errorf("%s ends with %s, want [%s]", key, got, want)
	}
}

func TestRangesFillTheTable(t *testing.T) {
	next := 0
	for i, r := range Ranges {
		if want := []time.Duration{10 * time.Minute, time.Hour, 24 * time.Hour}[i]; r.offset != next || time.Duration(r.points)*r.Step != want {
			t.Errorf("%+v: want the offset %d and %v", r, next, want)
		}
		next += r.points
	}
	if next != positions {
		t.Errorf("the ranges have %d points, want %d", next, positions)
	}
}

// A longer range keeps the mean of a rate and the worst sample of a gauge.
func TestPointsCombineSamples(t *testing.T) {
	f := newFake(1)
	for i := range 12 {
		f.queues[0].Pending, f.queues[0].Consumers = 1, 2
		if i == 10 {
			f.queues[0].Pending, f.queues[0].Consumers, f.queues[0].Enqueued = 900, 0, 660
			f.exit(0, ledger.Expired, 330)
		}
		f.sample()
	}
	short, _ := f.Queue("q0", Ranges[0], f.now)
	wantTail(t, short, pending, "1 900 1")
	wantTail(t, short, enqueueRate, "0 132 0")
	wantTail(t, short, "exitRate:expired", "0 66 0")
	for _, r := range Ranges[1:] {
		long, _ := f.Queue("q0", r, f.now)
		wantTail(t, long, pending, "NaN 900")
		wantTail(t, long, consumers, "NaN 0")
		wantTail(t, long, enqueueRate, "NaN 11")
		wantTail(t, long, dequeueRate, "NaN 5.5")
	}
}

// A ring never shows the points of an earlier turn, whether time passes or the clock jumps.
func TestGapsAndClockJumps(t *testing.T) {
	f := newFake(1)
	for i, jump := range []time.Duration{0, 0, 10*time.Minute - Interval, 1000 * time.Hour, -2000 * time.Hour} {
		f.now = f.now.Add(jump)
		f.queues[0].Pending = uint64(i)
		f.sample()
		wantTail(t, f.Cluster(Ranges[0], f.now), pending, []string{"NaN 0", "0 1", "NaN NaN 2", "NaN NaN 3", "NaN NaN 4"}[i])
	}
	if all := f.Cluster(Ranges[2], f.now.Add(24*time.Hour)); len(all) > 0 {
		t.Errorf("%d series remain after a day", len(all))
	}
}

func TestCountersRestartWithTheMaster(t *testing.T) {
	f := newFake(1)
	f.exit(0, ledger.Acknowledged, 50)
	f.sample()
	clear(f.queues[0].Exits)
	f.exit(0, ledger.Acknowledged, 5)
	f.sample()
	wantTail(t, f.Cluster(Ranges[0], f.now), "exitRate:acknowledged", "10 1")
}

func TestOldestAge(t *testing.T) {
	f := newFake(2)
	f.oldest = map[string]master.OldestMessage{"q0": {Sent: epoch}, "q1": {Sent: epoch.Add(-time.Hour), DeadLetters: true}}
	f.sample()
	f.queues[0].Pending, f.queues[1].Pending = 2, 1
	f.sample()
	f.sample()
	if f.lookups != 2 {
		t.Errorf("%d lookups for two queues that no message has left", f.lookups)
	}
	f.oldest["q0"] = master.OldestMessage{Sent: f.now}
	f.exit(0, ledger.Acknowledged, 1)
	f.sample()
	wantTail(t, f.Cluster(Ranges[0], f.now), oldestAge, "0 5 10 5")
	dead, _ := f.Queue("q1", Ranges[0], f.now)
	wantTail(t, dead, oldestAge, "0 3605 3610 3615")
}

func TestCommitLatency(t *testing.T) {
	f := newFake(0)
	var h replica.Histogram
	h.Add(time.Second)
	f.gauges.Commits = h.Look()
	f.sample()
	f.sample()
	for range 10 {
		h.Add(2 * time.Millisecond)
	}
	f.gauges.Commits = h.Look()
	f.sample()
	wantTail(t, f.Cluster(Ranges[0], f.now), commitMean, "1 NaN 0.002")
	wantTail(t, f.Cluster(Ranges[0], f.now), commitP99, "1 NaN 0.0025")
}

func TestBusyQueuesReplaceQuietQueues(t *testing.T) {
	f := newFake(3 * MaxQueues)
	last := len(f.queues) - 1
	f.queues[last].Pending = 1
	f.sample()
	if recorded, total := f.Coverage(); recorded != MaxQueues || total != len(f.queues) || !f.has(f.queues[last].Queue) {
		t.Fatalf("%d of %d queues have a history; the queue with a backlog: %v", recorded, total, f.has(f.queues[last].Queue))
	}
	for i := range f.queues {
		f.queues[i].Pending = 10
	}
	f.sample()
	var outside []int
	for i := range f.queues {
		if !f.has(f.queues[i].Queue) {
			outside = append(outside, i)
		}
	}
	if f.has(f.queues[outside[0]].Queue) || len(outside) != 2*MaxQueues {
		t.Fatalf("%d queues have no history", len(outside))
	}
	similar, backlog, traffic := &f.queues[outside[0]], &f.queues[outside[1]], &f.queues[outside[2]]
	f.exit(outside[2], ledger.Acknowledged, 5)
	f.sample()
	similar.Pending, backlog.Pending = 15, 1000
	for range 2 {
		f.exit(outside[2], ledger.Acknowledged, 500)
		f.sample()
	}
	if f.has(similar.Queue) || !f.has(backlog.Queue) {
		t.Errorf("history of a similar queue: %v; of a large backlog: %v", f.has(similar.Queue), f.has(backlog.Queue))
	}
	series, _ := f.Queue(traffic.Queue, Ranges[0], f.now)
	wantTail(t, series, "exitRate:acknowledged", "NaN 100") // the 5 earlier exits are in no rate

	f.queues = f.queues[:0]
	f.sample()
	if recorded, _ := f.Coverage(); recorded != 0 || f.History.queues.bytes != 0 {
		t.Errorf("deleted queues keep %d histories with %d bytes", recorded, f.History.queues.bytes)
	}
}

func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// The live heap stays below 25 MB, so the history needs at most 50 MB with the garbage collector's
// headroom. A column is allocated in full by its first value, so a few samples reach the maximum.
func TestMemoryBound(t *testing.T) {
	for _, c := range []struct {
		name                       string
		queues, reasons, nameBytes int
		atLeast                    int // queues with a history
	}{
		{"100,000 busy queues", 100_000, 1, 0, MaxQueues},
		{"every exit reason", 5000, int(ledger.SpillLost), 0, 350},
		{"longest names", 2000, 1, 16 << 10, 650},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFake(c.queues)
			before := liveHeap()
			for i := range f.queues {
				f.queues[i].Queue += strings.Repeat("x", c.nameBytes)
			}
			for round := range 4 {
				for i := range f.queues {
					f.queues[i].Pending, f.queues[i].Enqueued = uint64((i+round*c.queues/4)%c.queues)<<(2*round), 1
					for r := range c.reasons {
						f.exit(i, ledger.Reason(r+1), 1)
					}
				}
				f.sample()
			}
			if c.nameBytes > 0 {
				f.queues = nil // the history alone keeps its names alive
			}
			used := liveHeap() - before
			recorded, _ := f.Coverage()
			t.Logf("%d queues have a history in %.1f MB", recorded, float64(used)/1e6)
			if used > 25e6 || recorded < c.atLeast {
				t.Errorf("want at most 25 MB and at least %d queues", c.atLeast)
			}
			runtime.KeepAlive(f)
		})
	}
}

func receive(t *testing.T, h *History, payload []byte) {
	t.Helper()
	if err := h.Receive(payload); err != nil {
		t.Fatal(err)
	}
}

// A slave follows the samples, continues the series as master, and passes them to a restarted node.
func TestCopiesSurviveFailovers(t *testing.T) {
	first, second := newFake(1), newFake(1)
	first.gauges.Lag = map[string]time.Duration{"b:1": time.Second}
	for i := range 3 {
		first.queues[0].Pending = uint64(i + 1)
		if payload := first.sample(); i > 0 {
			receive(t, second.History, payload)
		}
	}
	wantTail(t, second.Cluster(Ranges[0], first.now), pending, "NaN 2 3")
	receive(t, second.History, first.Greeting())

	second.now, second.queues[0].Pending = first.now.Add(Interval), 9
	sample := second.sample()
	receive(t, second.History, first.Greeting()) // an outdated copy changes nothing
	receive(t, first.History, sample)

	restarted := New()
	receive(t, second.History, restarted.Greeting())
	receive(t, restarted, second.Greeting())
	for _, h := range []*History{first.History, second.History, restarted} {
		wantTail(t, h.Cluster(Ranges[0], second.now), pending, "1 2 3 NaN 9")
		wantTail(t, h.Cluster(Ranges[0], second.now), "replicationLag:b:1", "1 1 1 NaN NaN")
		wantTail(t, h.Cluster(Ranges[2], second.now), pending, "NaN 9")
	}
}

func TestClusterSeriesAreBounded(t *testing.T) {
	f := newFake(0)
	for i := range 400 {
		f.gauges.DiskFree = map[string]int64{fmt.Sprintf("%0400d", i): 1}
		f.sample()
	}
	if n := len(f.mu.cluster.columns); n > maxColumns {
		t.Errorf("%d columns", n)
	}
	receive(t, New(), f.Greeting()) // the largest copy fits into a payload
}

func TestReceiveChecksPayloads(t *testing.T) {
	for payload, want := range map[string]string{
		`{"format":2,"values":"of a later version"}`:                  "",
		`{"format":1,"at":5,"values":[{"key":"unknown","value":1}]}`:  "",
		`{"format":1,"at":5,"values":[{"key":"pending","value":-1}]}`: "want 0 to",
		`{"format":1,"slots":[1]}`:                                    "want 468",
		`{`:                                                           "decode",
		strings.Repeat(" ", maxPayloadBytes+1):                        "limit",
	} {
		h := New()
		if err := h.Receive([]byte(payload)); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.60s: got %v, want %q", payload, err, want)
		}
		if !reflect.DeepEqual(h.mu.cluster.columns, []column(nil)) {
			t.Errorf("%.60s has added a series", payload)
		}
	}
}

func FuzzReceive(f *testing.F) {
	master := newFake(1)
	f.Add(master.sample())
	f.Add(master.Greeting())
	f.Fuzz(func(t *testing.T, payload []byte) {
		h := New()
		if h.Receive(payload) != nil {
			return
		}
		for _, r := range Ranges {
			for _, s := range h.Cluster(r, epoch) {
				if slices.ContainsFunc(s.Points, func(v float32) bool { return !valid(v) }) {
					t.Errorf("invalid points: %v", s)
				}
			}
		}
	})
}
