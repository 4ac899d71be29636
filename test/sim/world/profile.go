package world

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
)

// A profile holds the parameters that a seed selects: cluster size, latencies and fault frequency.
type profile struct {
	name           string
	nodes          int
	workers        int
	rounds         int
	length         time.Duration // duration of a fault round
	faultInterval  [2]time.Duration
	faultDuration  [2]time.Duration // minimum and maximum
	pause          [2]time.Duration // between a client's operations
	maxDepth       int              // number of messages that a client lets accumulate in a queue
	latency        [2]time.Duration
	flush          time.Duration
	digestInterval uint64        // stores are compared at each multiple of this index; 0: only between rounds
	installTime    time.Duration // time to read a received snapshot
	fileReadTime   time.Duration // time to read each snapshot file that the node already has
	limits         replica.Limits
	options        store.Options
	retainedLog    int64 // limit of the store's retained log segments in bytes
}

func (c profile) String() string {
	return fmt.Sprintf("%s, %d nodes, %d clients, %d rounds of %v, a fault every %v to %v for %v to %v, an operation every %v to %v, up to %d messages, latency %v to %v, flush %v, install %v, file read %v, digests %d, log %+v, retained log %d for %v from %d bytes",
		c.name, c.nodes, c.workers, c.rounds, c.length, c.faultInterval[0], c.faultInterval[1], c.faultDuration[0], c.faultDuration[1], c.pause[0], c.pause[1], c.maxDepth, c.latency[0], c.latency[1], c.flush, c.installTime, c.fileReadTime, c.digestInterval, c.limits,
		c.retainedLog, c.options.RetainTime, c.options.RetainMin)
}

const ms = time.Millisecond

func randomProfile(r *rand.Rand) profile {
	c := profile{nodes: 3, workers: 1 + r.IntN(4), flush: time.Duration(r.Int64N(int64(4 * ms)))}
	if r.IntN(4) == 0 {
		c.nodes = 5
	}
	switch r.IntN(6) {
	case 0:
		c.name, c.rounds, c.length = "quiet", 3, 20*time.Minute
		c.faultInterval, c.faultDuration, c.pause = span(10*time.Second, 5*time.Minute), span(10*ms, 2*time.Minute), span(50*ms, 5*time.Second)
	case 1, 2:
		c.name, c.rounds, c.length = "moderate", 4, 2*time.Minute
		c.faultInterval, c.faultDuration, c.pause = span(100*ms, 10*time.Second), span(10*ms, 20*time.Second), span(1*ms, 300*ms)
	default:
		c.name, c.rounds, c.length = "intense", 5, 30*time.Second
		c.faultInterval, c.faultDuration, c.pause = span(1*ms, 1500*ms), span(1*ms, 8*time.Second), span(0, 30*ms)
	}
	c.maxDepth = 5 << r.IntN(7)
	c.latency = span(50*time.Microsecond, 2*ms)
	if r.IntN(4) == 0 {
		c.latency = span(2*ms, 30*ms)
	}
	if r.IntN(4) == 0 {
		c.flush *= 15
	}
	if r.IntN(2) == 0 {
		c.digestInterval = uint64(50 + r.IntN(400))
	}
	c.limits = replica.Limits{
		SegmentBytes: 16 << (10 + r.IntN(4)), LogBytes: 64 << (10 + r.IntN(5)), CatchUpBytes: 16 << 20,
	}
	c.options = store.Options{
		GenerationMemory: 16 << (10 + r.IntN(6)), GenerationLog: 16 << (10 + r.IntN(6)), GenerationEntries: int64(20 + r.IntN(2000)),
		GenerationBodies: 4 << (10 + r.IntN(8)), MemTable: 256 << 10, Cache: 1 << 20, Table: 1 << (9 + r.IntN(12)),
	}
	if c.options.GenerationBodies < 32<<10 {
		c.options.GenerationBodies = -1 // as in a real node
	}
	if r.IntN(2) == 0 {
		most := time.Minute
		if c.name == "intense" { // the writes during an installation must fit into the log
			most = 10 * time.Second
		}
		c.installTime, c.fileReadTime = time.Duration(r.Int64N(int64(most))), time.Duration(r.Int64N(int64(most/2)))
	}
	if r.IntN(2) == 0 {
		c.retainSegments(r)
	}
	return c
}

// retainSegments lets the stores retain log segments. The simulated clients are too slow for real
// bursts, so most profiles count every generation as part of one.
func (c *profile) retainSegments(r *rand.Rand) {
	limit := int64(256) << (10 + r.IntN(7))
	c.retainedLog = limit
	// The writes during an installation must still fit into the log. Each generation now ends a
	// segment, whose zero fill counts as log, and a snapshot has more small files to read.
	c.limits.CatchUpBytes *= 4
	c.fileReadTime /= 4
	o := &c.options
	o.RetainedLog = func() int64 { return limit }
	o.GenerationBodies, o.Table = -1, 1<<r.IntN(13)
	o.GenerationLog = min(o.GenerationLog, limit/4)
	o.RetainTime = 100 * ms << r.IntN(12)
	if o.RetainMin = -1; r.IntN(4) == 0 {
		o.RetainMin = 1 << (10 + r.IntN(6))
	}
}

func span(least, most time.Duration) [2]time.Duration { return [2]time.Duration{least, most} }
