package charts

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/master"
)

const (
	// MaxQueues is the number of queues that can have a history.
	MaxQueues = 1400
	// queueBytes is the size of a queue's entry without its table and name.
	queueBytes = 832

	maxReplacements = 100       // queues that lose their history to busier queues in one sample
	advantage       = 2         // a queue replaces another only if its load is this many times higher
	loadHalfLife    = time.Hour // a queue's past load counts half after this time

	// Each sample looks up the oldest message of minLookups queues, and of more until lookupTime
	// has passed. The other queues keep their previous age.
	minLookups    = 16
	lookupTime    = 10 * time.Millisecond
	lookupTimeout = time.Second
)

// A Source supplies the activity of queues. *master.Broker implements it.
type Source interface {
	SampleActivity(func(*master.Activity)) (master.Activity, bool)
	OldestMessage(ctx context.Context, queue string) (master.OldestMessage, error)
}

// queues holds the history of the queues with the highest load. Only the sampling goroutine changes
// it, and that goroutine reads without the lock.
type queues struct {
	round  uint64 // number of the current sample
	memory int64  // see Gauges.MemoryLimit

	mu     sync.Mutex // guards byName, total and the tables
	byName map[string]*queue
	total  int // number of queues in the broker
	bytes  int
}

// A queue is the history of one queue.
type queue struct {
	table   *table
	traffic traffic
	now     master.Activity
	seen    uint64  // the last round in which the queue existed
	load    float64 // the highest recent result of loadOf

	oldest master.OldestMessage
	age    float32 // in seconds
	looked uint64  // the round of the last lookup of oldest
	moved  bool    // oldest may have changed since the lookup
}

// loadOf ranks a queue by its backlog and its traffic.
func loadOf(a *master.Activity) float64 { return float64(a.Pending + a.Enqueued + a.Left) }

func newQueue(a *master.Activity, round uint64) *queue {
	q := &queue{age: unknown, moved: true}
	q.observe(a, round)
	return q
}

func (q *queue) observe(a *master.Activity, round uint64) {
	q.moved = q.moved || a.Left > 0 || q.now.Pending == 0 || a.Enqueued > 0 && q.oldest.Sent.IsZero()
	exits := append(q.now.Exits[:0], a.Exits...)
	q.now, q.seen, q.load = *a, round, max(q.load, loadOf(a))
	q.now.Exits = exits
}

// bytes adds a quarter to the name, for the rounding to a size class.
func (q *queue) bytes() int { return queueBytes + len(q.now.Queue)*5/4 + q.table.bytes() }

func busiestFirst(a, b *queue) int { return cmp.Compare(b.load, a.load) }

// sample records the queues, and returns the activity of the whole broker and the age of its oldest
// message in seconds. It returns false if the broker has stopped.
func (s *queues) sample(ctx context.Context, from Source, now time.Time, elapsed time.Duration) (master.Activity, float32, bool) {
	s.round++
	decay, lowest := math.Exp2(-float64(elapsed)/float64(loadHalfLife)), math.Inf(1)
	for _, q := range s.byName {
		q.load *= decay
		lowest = min(lowest, q.load)
	}
	waiting := candidates{limit: maxReplacements + s.room(), floor: -1}
	if s.room() == 0 {
		waiting.floor = advantage * lowest
	}
	count := 0
	total, ok := from.SampleActivity(func(a *master.Activity) {
		count++
		if q := s.byName[a.Queue]; q != nil {
			q.observe(a, s.round)
		} else if loadOf(a) > waiting.floor {
			waiting.add(newQueue(a, s.round))
		}
	})
	if !ok {
		return total, unknown, false
	}
	ranked := s.admit(waiting.best(), count)
	age := updateAges(ctx, from, ranked, now, s.round)
	s.record(ranked, now, elapsed)
	return total, age, true
}

// interrupt notes that samples were skipped, so any queue may have a different oldest message.
func (s *queues) interrupt() {
	for _, q := range s.byName {
		q.moved, q.age = true, unknown
	}
}

// room returns the number of queues that can be added without replacing others.
func (s *queues) room() int {
	const usual = queueBytes + tableBytes + 6*columnBytes // a queue whose messages are all acknowledged
	return max(0, min(MaxQueues-len(s.byName), (int(limits.ChartMemory.Of(s.memory))-s.bytes)/usual))
}

// candidates collects the busiest queues that have no history, in bounded memory.
type candidates struct {
	limit int
	floor float64 // a queue needs a higher load to be among the best
	all   []*queue
}

func (c *candidates) add(q *queue) {
	if c.all = append(c.all, q); len(c.all) == 2*c.limit {
		c.floor = c.best()[c.limit-1].load
	}
}

func (c *candidates) best() []*queue {
	slices.SortFunc(c.all, busiestFirst)
	c.all = c.all[:min(len(c.all), c.limit)]
	return c.all
}

// admit drops the deleted queues and adds the candidates that fit or that are much busier than
// another queue. It returns the queues with a history, the busiest first.
func (s *queues) admit(waiting []*queue, total int) []*queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total = total
	ranked := make([]*queue, 0, len(s.byName)+len(waiting))
	for _, q := range s.byName {
		if q.seen == s.round {
			ranked = append(ranked, q)
		} else {
			s.drop(q)
		}
	}
	slices.SortFunc(ranked, busiestFirst)
	admitted, room := 0, s.room()
	for _, q := range waiting {
		if admitted >= room {
			last := len(ranked) - 1
			if last < 0 || q.load <= advantage*ranked[last].load {
				break
			}
			s.drop(ranked[last])
			ranked = ranked[:last]
		}
		admitted++
	}
	for _, q := range waiting[:admitted] {
		q.table = new(table)
		s.byName[q.now.Queue] = q
		s.bytes += q.bytes()
	}
	ranked = append(ranked, waiting[:admitted]...)
	slices.SortFunc(ranked, busiestFirst)
	return ranked
}

func (s *queues) drop(q *queue) {
	delete(s.byName, q.now.Queue)
	s.bytes -= q.bytes()
}

// updateAges updates the age of each queue's oldest message, and returns the highest age outside
// the dead letter queues. The queues with the least recent lookup come first.
func updateAges(ctx context.Context, from Source, all []*queue, now time.Time, round uint64) (highest float32) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	due := slices.DeleteFunc(slices.Clone(all), func(q *queue) bool { return !q.moved || q.now.Pending == 0 })
	slices.SortStableFunc(due, func(a, b *queue) int { return cmp.Compare(a.looked, b.looked) })
	began := time.Now()
	for i, q := range due {
		if i >= minLookups && time.Since(began) > lookupTime || ctx.Err() != nil {
			break
		}
		oldest, err := from.OldestMessage(ctx, q.now.Queue)
		if q.looked, q.age = round, unknown; err == nil { // after an error, the chart has a gap and a later sample retries
			q.oldest, q.moved = oldest, false
		}
	}
	for _, q := range all {
		switch {
		case q.now.Pending == 0:
			q.age = 0
		case !q.moved && !q.oldest.Sent.IsZero():
			q.age = float32(max(now.Sub(q.oldest.Sent), 0).Seconds())
		}
		if q.age > highest && !q.oldest.DeadLetters {
			highest = q.age
		}
	}
	return highest
}

// record adds the current sample to each table. If the tables outgrow the memory limit, the queues
// with the lowest load lose their history.
func (s *queues) record(ranked []*queue, now time.Time, elapsed time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var values []value
	for i := 0; i < len(ranked); i++ {
		q, ok := ranked[i], false
		if values, ok = q.traffic.appendValues(values[:0], &q.now, elapsed); ok {
			values = append(values, value{oldestAge, q.age})
			s.bytes -= q.bytes()
			q.table.record(now, values)
			s.bytes += q.bytes()
		}
		for s.bytes > int(limits.ChartMemory.Of(s.memory)) {
			s.drop(ranked[len(ranked)-1])
			ranked = ranked[:len(ranked)-1]
		}
	}
}
