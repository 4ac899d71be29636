package world

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/store"
)

// A profile holds the parameters that a seed selects: cluster size, latencies and fault frequency.
type profile struct {
	name           string
	nodes          int
	edges          bool // clients="all"
	bridge         bridgeKind
	stealing       bool   // a login replaces the connection that has its client id
	window         int    // messages that a queue caches
	preemption     uint64 // a node yields before one in this many locks; 0: never
	kinds          []roundKind
	rounds         int
	length         time.Duration // duration of a fault round
	faultInterval  [2]time.Duration
	faultDuration  [2]time.Duration // minimum and maximum
	pause          time.Duration    // longest time between a client's steps
	latency        [2]time.Duration
	flush          time.Duration
	digestInterval uint64        // stores are compared at each multiple of this index; 0: only between rounds
	installTime    time.Duration // time to read a received snapshot
	fileReadTime   time.Duration // time to read each snapshot file that the node already has
	limits         replica.Limits
	options        store.Options
	retainedLog    int64 // limit of the store's retained log segments in bytes
}

// A bridgeKind says which broker has the connector of a duplex bridge.
type bridgeKind string

const (
	noBridge          bridgeKind = "no bridge"
	bridgeFromCluster bridgeKind = "a bridge from the cluster"
	bridgeFromRemote  bridgeKind = "a bridge to the cluster"
)

func (c profile) String() string {
	return fmt.Sprintf("%s, %d nodes, edges %v, %s, link stealing %v, window %d, preemption %d, latency %v, flush %v, install %v, file read %v, digests %d, log %+v, retained log %d for %v from %d bytes",
		c.name, c.nodes, c.edges, c.bridge, c.stealing, c.window, c.preemption, c.latency, c.flush, c.installTime, c.fileReadTime, c.digestInterval, c.limits,
		c.retainedLog, c.options.RetainTime, c.options.RetainMin)
}

const ms = time.Millisecond

func randomProfile(r *rand.Rand) profile {
	c := profile{
		nodes: oneOf(r, 3, 3, 3, 3, 5), edges: oneOf(r, true, true, false), bridge: oneOf(r, noBridge, noBridge, noBridge, noBridge, bridgeFromCluster, bridgeFromRemote),
		stealing: oneOf(r, true, false), window: oneOf(r, 3, 2000), preemption: oneOf[uint64](r, 0, 4, 32),
		rounds: 2, kinds: []roundKind{chaos, chaos, damage, failovers, crashes, standstills, maintenance, maintenance}, flush: time.Duration(r.Int64N(int64(4 * ms))),
	}
	switch r.IntN(16) {
	case 0: // long enough for the timeouts of minutes
		c.name, c.length, c.pause = "quiet", 4*time.Minute, 10*time.Second
		c.faultInterval, c.faultDuration = span(time.Second, time.Minute), span(10*ms, 2*time.Minute)
	case 1, 2, 3, 4, 5:
		c.name, c.length, c.pause = "moderate", 45*time.Second, 1500*ms
		c.faultInterval, c.faultDuration = span(100*ms, 8*time.Second), span(10*ms, 15*time.Second)
	default:
		c.name, c.length, c.pause = "intense", 20*time.Second, 500*ms
		c.faultInterval, c.faultDuration = span(1*ms, 1500*ms), span(1*ms, oneOf(r, time.Second, 3*time.Second, 8*time.Second))
	}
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
	if r.IntN(10) == 0 {
		c.kinds = []roundKind{chaos}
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
	o.GenerationBodies, o.Table = -1, 1<<r.IntN(13)
	o.GenerationLog = min(o.GenerationLog, limit/4)
	o.RetainTime = 100 * ms << r.IntN(12)
	if o.RetainMin = -1; r.IntN(4) == 0 {
		o.RetainMin = 1 << (10 + r.IntN(6))
	}
}

func span(least, most time.Duration) [2]time.Duration { return [2]time.Duration{least, most} }

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// snapshotTime returns the time that the simulated disk may need for a snapshot that starts over once.
func (c *profile) snapshotTime() time.Duration {
	const maxFiles = 60 // each compaction writes a table for each kind of key
	return 2 * (c.installTime + maxFiles*c.fileReadTime)
}
