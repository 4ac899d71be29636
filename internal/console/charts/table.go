package charts

import (
	"math"
	"slices"
	"strings"
	"time"
)

// Interval is the time between two samples.
const Interval = 5 * time.Second

// A Range is a period that ends now, with its resolution.
type Range struct {
	Name   string
	Step   time.Duration // the time that one point covers
	points int
	offset int // position of the range's first point in a column
}

// Ranges lists the periods for which the history is kept.
var Ranges = [...]Range{
	{"10m", Interval, 120, 0},
	{"1h", time.Minute, 60, 120},
	{"24h", 5 * time.Minute, 288, 180},
}

// positions is the number of points of all ranges.
const positions = 468

// slot returns the number of steps from 1970 to t.
func (r Range) slot(t time.Time) uint32 { return uint32(t.Unix() / int64(r.Step/time.Second)) }

func (r Range) position(slot uint32) int { return r.offset + int(slot%uint32(r.points)) }

// A table holds series that are sampled together. Each range is a ring buffer. A position is valid
// only for the slot that it was last written for, so gaps and clock jumps need no special handling.
type table struct {
	slots   [positions]uint32
	samples [positions]uint8 // number of samples in each point
	columns []column
}

// A column holds the points of one series. NaN means that the value is unknown.
type column struct {
	key    string // the metric's name, optionally followed by ":" and a label
	metric *metric
	points *[positions]float32
}

// A value is one measurement of a sample.
type value struct {
	Key   string  `json:"key"`
	Value float32 `json:"value"`
}

const (
	maxColumns  = 128
	maxKeyBytes = 512

	// Sizes on the heap, including the rounding to the allocator's size classes.
	tableBytes  = 2688
	columnBytes = 2048 + 2*32 // the points, and an element of a slice that may be half empty
)

func (t *table) bytes() int { return tableBytes + len(t.columns)*columnBytes }

// record adds a sample to each range.
func (t *table) record(at time.Time, values []value) {
	for _, v := range values {
		if t.find(v.Key) == nil {
			if m := metricOf(v.Key); m != nil && v.Value != m.absent() {
				t.add(v.Key, m)
			}
		}
	}
	var where [len(Ranges)]int
	for i, r := range Ranges {
		slot := r.slot(at)
		p := r.position(slot)
		if t.slots[p] != slot {
			t.slots[p], t.samples[p] = slot, 0
		}
		t.samples[p] = min(t.samples[p], math.MaxUint8-1) + 1
		where[i] = p
	}
	for _, c := range t.columns {
		v := c.metric.absent()
		if i := slices.IndexFunc(values, func(v value) bool { return v.Key == c.key }); i >= 0 {
			v = values[i].Value
		}
		for _, p := range where {
			c.points[p] = c.metric.combine(c.points[p], v, t.samples[p])
		}
	}
}

func (t *table) find(key string) *[positions]float32 {
	for i := range t.columns {
		if t.columns[i].key == key {
			return t.columns[i].points
		}
	}
	return nil
}

// add creates a column, unless the table is full of columns that still have values.
func (t *table) add(key string, m *metric) {
	if len(t.columns) == maxColumns {
		t.columns = slices.DeleteFunc(t.columns, func(c column) bool { return !slices.ContainsFunc(c.points[:], known) })
	}
	if len(t.columns) == maxColumns || len(key) > maxKeyBytes {
		return
	}
	points := new([positions]float32)
	for p := range points {
		points[p] = m.absent()
	}
	t.columns = append(t.columns, column{key, m, points})
}

// merge copies the points of other that are newer than those of t, or that cover more samples.
func (t *table) merge(other *table) {
	for _, c := range other.columns {
		if t.find(c.key) == nil {
			t.add(c.key, c.metric)
		}
	}
	var better []int
	for p, slot := range other.slots {
		if slot > t.slots[p] || slot == t.slots[p] && other.samples[p] > t.samples[p] {
			t.slots[p], t.samples[p] = slot, other.samples[p]
			better = append(better, p)
		}
	}
	for _, c := range t.columns {
		from := other.find(c.key)
		for _, p := range better {
			if c.points[p] = c.metric.absent(); from != nil {
				c.points[p] = from[p]
			}
		}
	}
}

// A Series holds the points of one metric in a range, the oldest first. NaN means unknown.
type Series struct {
	Name, Label, Unit string
	Points            []float32
}

// Start returns the time of the first point of the range that ends at now.
func (r Range) Start(now time.Time) time.Time {
	return time.Unix(int64(r.slot(now)-uint32(r.points-1))*int64(r.Step/time.Second), 0)
}

// read returns the series of a range. It omits those without a known value, and the exit reasons
// that did not occur.
func (t *table) read(r Range, now time.Time) []Series {
	columns := slices.Clone(t.columns)
	for _, key := range []string{enqueueRate, dequeueRate} { // a rate has no column until it exceeds 0
		if t.find(key) == nil {
			columns = append(columns, column{key, metricOf(key), new([positions]float32)})
		}
	}
	slices.SortFunc(columns, func(a, b column) int { return strings.Compare(a.key, b.key) })
	var all []Series
	first := r.slot(r.Start(now))
	for _, c := range columns {
		s := Series{Unit: c.metric.unit, Points: make([]float32, r.points)}
		s.Name, s.Label, _ = strings.Cut(c.key, ":")
		shown := false
		for i := range s.Points {
			s.Points[i] = unknown
			if slot := first + uint32(i); t.slots[r.position(slot)] == slot {
				s.Points[i] = c.points[r.position(slot)]
			}
			shown = shown || known(s.Points[i]) && (s.Name != exitRate || s.Points[i] > 0)
		}
		if shown {
			all = append(all, s)
		}
	}
	return all
}
