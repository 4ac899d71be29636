package model

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/charts"
	"github.com/quorate/quorate/internal/message"
)

// A History holds the time series of the cluster or of a queue for one range.
type History struct {
	Start     time.Time          `json:"start"`           // the time at which the first point begins
	Interval  float64            `json:"intervalSeconds"` // the time that one point covers
	Series    []Series           `json:"series"`
	Failovers []console.Failover `json:"failovers"` // oldest first

	Recorded       bool `json:"recorded"`       // false for a queue that has no history
	RecordedQueues int  `json:"recordedQueues"` // queues with a history; only on the master
	TotalQueues    int  `json:"totalQueues"`    // all queues at the last sample; only on the master
}

// A Series holds the points of one metric, the oldest first. A point is nil if it was not measured.
type Series struct {
	Name   string     `json:"name"`
	Label  string     `json:"label,omitempty"` // the exit reason or the node
	Unit   string     `json:"unit"`
	Points []*float64 `json:"points"`
}

// A DiskReporter is a Node that knows the free disk space of the other nodes.
type DiskReporter interface {
	// PeerDiskRoom returns the free space in bytes, by member name.
	PeerDiskRoom() map[string]int64
}

// A HistoryExchange keeps the copies of the cluster-wide history on two nodes equal.
type HistoryExchange interface {
	// Greeting returns the payload for a node that has just connected.
	Greeting() []byte
	// Receive handles a greeting or a sample from another node.
	Receive(payload []byte) error
}

// HistoryExchange returns this node's end of the exchange.
func (m *Model) HistoryExchange() HistoryExchange { return m.charts }

// RecordHistory samples the node until ctx is done. On the master, it passes each sample to
// broadcast, for the HistoryExchange of the other nodes.
func (m *Model) RecordHistory(ctx context.Context, broadcast func(payload []byte)) {
	// Samples are taken shortly after a point begins, so that jitter does not leave a point empty.
	const margin = 100 * time.Millisecond
	for last := time.Now(); ; {
		now := m.now()
		if timing.Sleep(ctx, now.Truncate(charts.Interval).Add(charts.Interval+margin).Sub(now)) != nil {
			return
		}
		elapsed := time.Since(last)
		last = last.Add(elapsed)
		now = m.now()
		if payload := m.SampleHistory(ctx, now, timeAsMaster(elapsed, now, m.Facts().Reign)); payload != nil {
			broadcast(payload)
		}
	}
}

// timeAsMaster returns the part of the time elapsed before now in which this node was the master.
// The counters of a new master cover only that part. The part counts as at least one second, so
// that a few messages do not appear as a peak.
func timeAsMaster(elapsed time.Duration, now, masterSince time.Time) time.Duration {
	return min(elapsed, max(now.Sub(masterSince), time.Second))
}

// SampleHistory takes one sample that covers the time elapsed before now. It returns the payload
// for the other nodes, or nil if this node is not the master. Calls must not overlap.
func (m *Model) SampleHistory(ctx context.Context, now time.Time, elapsed time.Duration) []byte {
	status := m.Status()
	b, err := m.Node.Serving()
	if err != nil {
		m.charts.Skip()
		return nil
	}
	figures, usage, process := m.Figures(), b.Usage(), ReadProcess()
	g := charts.Gauges{
		Commits: figures.Commits, Lag: map[string]time.Duration{}, DiskFree: map[string]int64{}, StoreUsed: usage.Store, TempUsed: usage.Temp,
		MessageMemory: usage.Memory, ProcessMemory: int64(process.HeapSystem + process.OtherUsed), MemoryLimit: m.Facts().Memory,
	}
	if peers, ok := m.Node.(DiskReporter); ok {
		maps.Copy(g.DiskFree, peers.PeerDiskRoom())
	}
	if figures.DiskRoom >= 0 {
		g.DiskFree[status.Node] = figures.DiskRoom
	}
	for _, member := range status.Members {
		if member.MemberName != status.Node && member.Up {
			g.Lag[member.MemberName] = time.Duration(member.Late) * time.Millisecond
		}
	}
	return m.charts.Sample(ctx, b, &g, now, elapsed)
}

// ClusterHistory returns the cluster-wide series of a range: "10m", "1h" or "24h". An empty name
// selects "10m". It works on every node.
func (m *Model) ClusterHistory(rangeName string) (History, error) {
	return m.readHistory(rangeName, func(r charts.Range, now time.Time) ([]charts.Series, bool) {
		return m.charts.Cluster(r, now), true
	})
}

// QueueHistory is like ClusterHistory for one queue. It fails on a slave.
func (m *Model) QueueHistory(queue, rangeName string) (History, error) {
	b, err := m.Serving()
	if err != nil {
		return History{}, m.Elsewhere(err)
	}
	d := message.Destination{Kind: message.Queue, Name: queue}
	if _, exists := b.Destination(d); !exists {
		return History{}, fmt.Errorf("%w: %s does not exist", ErrMissing, d)
	}
	return m.readHistory(rangeName, func(r charts.Range, now time.Time) ([]charts.Series, bool) {
		return m.charts.Queue(queue, r, now)
	})
}

func (m *Model) readHistory(rangeName string, read func(charts.Range, time.Time) ([]charts.Series, bool)) (History, error) {
	i := slices.IndexFunc(charts.Ranges[:], func(r charts.Range) bool { return rangeName == "" || r.Name == rangeName })
	if i < 0 {
		return History{}, fmt.Errorf("%w: range=%q must be 10m, 1h or 24h", ErrBad, rangeName)
	}
	r, now := charts.Ranges[i], m.now()
	h := History{Start: r.Start(now), Interval: r.Step.Seconds(), Series: []Series{}, Failovers: []console.Failover{}}
	for _, f := range slices.Backward(m.Status().Failovers) {
		if !f.At.Before(h.Start) {
			h.Failovers = append(h.Failovers, f)
		}
	}
	if _, err := m.Serving(); err == nil {
		h.RecordedQueues, h.TotalQueues = m.charts.Coverage()
	}
	var all []charts.Series
	all, h.Recorded = read(r, now)
	for _, s := range all {
		h.Series = append(h.Series, Series{s.Name, s.Label, s.Unit, pointsOf(s.Points)})
	}
	return h, nil
}

// pointsOf converts stored points for JSON. It drops the digits that a float32 does not have, so
// that 0.2 does not become 0.20000000298.
func pointsOf(stored []float32) []*float64 {
	points := make([]*float64, len(stored))
	for i, v := range stored {
		if short, err := strconv.ParseFloat(strconv.FormatFloat(float64(v), 'g', -1, 32), 64); err == nil && !math.IsNaN(short) {
			points[i] = &short
		}
	}
	return points
}
