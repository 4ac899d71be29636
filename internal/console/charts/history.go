// Package charts keeps the time series that the console's charts show, in bounded memory.
//
// The master takes a sample every five seconds. A sample updates one point in each of three ring
// buffers, which cover 10 minutes, 1 hour and 24 hours. Nothing is written to disk or to the
// replicated log.
//
// Every node has a copy of the cluster-wide series. The master sends each sample to the other
// nodes, and two nodes merge their copies when they connect. These series therefore survive as long
// as one node is running.
//
// The series of a queue exist only on the node that sampled them, and only for the queues with the
// highest load.
package charts

import (
	"context"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
)

// A History holds the series of one node. Only one goroutine may call Sample and Skip. The other
// methods are safe for concurrent use.
type History struct {
	queues  queues
	traffic traffic                 // of the whole broker
	commits replica.HistogramCounts // at the previous sample

	mu struct {
		sync.Mutex
		cluster table
	}
}

// New returns an empty history.
func New() *History { return &History{queues: queues{byName: map[string]*queue{}}} }

// Gauges holds the master's measurements of the cluster.
type Gauges struct {
	Commits                      replica.HistogramCounts  // since the process started
	Lag                          map[string]time.Duration // by slave
	DiskFree                     map[string]int64         // bytes, by node
	StoreUsed, TempUsed          int64                    // bytes
	MessageMemory, ProcessMemory int64                    // bytes
	MemoryLimit                  int64                    // broker.memory, which limits the history of queues
}

// Sample records the state of the master. elapsed is the time since the previous call of Sample or
// Skip. The result is the payload for the other nodes, or nil if the broker has stopped.
func (h *History) Sample(ctx context.Context, from Source, g *Gauges, now time.Time, elapsed time.Duration) []byte {
	h.queues.memory = g.MemoryLimit
	commits := h.commits
	h.commits = g.Commits
	total, age, ok := h.queues.sample(ctx, from, now, elapsed)
	if !ok {
		return nil
	}
	values, ok := h.traffic.appendValues(nil, &total, elapsed)
	if !ok {
		return nil
	}
	values = append(values, value{oldestAge, age}, value{storeUsed, float32(g.StoreUsed)}, value{tempUsed, float32(g.TempUsed)},
		value{messageMemory, float32(g.MessageMemory)}, value{processMemory, float32(g.ProcessMemory)})
	if n := g.Commits.Count - commits.Count; n > 0 {
		values = append(values, value{commitMean, float32((g.Commits.Sum - commits.Sum).Seconds() / float64(n))},
			value{commitP99, float32(percentile99(&commits, &g.Commits).Seconds())})
	}
	for node, d := range g.Lag {
		values = append(values, value{lag + ":" + node, float32(d.Seconds())})
	}
	for node, n := range g.DiskFree {
		values = append(values, value{diskFree + ":" + node, float32(n)})
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.cluster.record(now, values)
	return encode(&payload{At: now.Unix(), Values: values})
}

// Skip replaces Sample on a node that is not the master.
func (h *History) Skip() { h.queues.interrupt() }

// percentile99 returns the upper bound of the bucket with the 99th percentile of the durations that
// were added between two snapshots. Above the last bucket, it returns that bucket's bound.
func percentile99(before, after *replica.HistogramCounts) time.Duration {
	for i, bound := range replica.HistogramBounds {
		if 100*(after.Up[i]-before.Up[i]) >= 99*(after.Count-before.Count) {
			return bound
		}
	}
	return replica.HistogramBounds[len(replica.HistogramBounds)-1]
}

// Cluster returns the cluster-wide series of the range that ends at now.
func (h *History) Cluster(r Range, now time.Time) []Series {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.cluster.read(r, now)
}

// Queue returns the series of a queue, and reports whether the queue has a history.
func (h *History) Queue(name string, r Range, now time.Time) ([]Series, bool) {
	h.queues.mu.Lock()
	defer h.queues.mu.Unlock()
	q := h.queues.byName[name]
	if q == nil {
		return nil, false
	}
	return q.table.read(r, now), true
}

// Coverage returns the number of queues with a history and the number of all queues, as of this
// node's last sample.
func (h *History) Coverage() (recorded, total int) {
	h.queues.mu.Lock()
	defer h.queues.mu.Unlock()
	return len(h.queues.byName), h.queues.total
}
