package charts

import (
	"math"
	"strings"
)

// The names of the metrics. They appear in the JSON API and in the payloads between nodes.
const (
	pending       = "pending"
	enqueueRate   = "enqueueRate"
	dequeueRate   = "dequeueRate"
	exitRate      = "exitRate" // labelled with the reason
	oldestAge     = "oldestAge"
	consumers     = "consumers"
	commitMean    = "commitLatencyMean"
	commitP99     = "commitLatencyP99"
	lag           = "replicationLag" // labelled with the node
	diskFree      = "diskFree"       // labelled with the node
	storeUsed     = "storeUsed"
	tempUsed      = "tempUsed"
	messageMemory = "messageMemory"
	processMemory = "processMemory"
)

// A metric has a unit, and a rule that combines the samples of one point. A gauge keeps its worst
// sample, so that a short incident stays visible in a long range.
type metric struct {
	unit string
	keep rule
}

type rule uint8

const (
	mean rule = iota // for rates
	highest
	lowest
)

var metrics = map[string]*metric{
	pending:       {"messages", highest},
	enqueueRate:   {"messages/s", mean},
	dequeueRate:   {"messages/s", mean},
	exitRate:      {"messages/s", mean},
	oldestAge:     {"seconds", highest},
	consumers:     {"consumers", lowest},
	commitMean:    {"seconds", highest},
	commitP99:     {"seconds", highest},
	lag:           {"seconds", highest},
	diskFree:      {"bytes", lowest},
	storeUsed:     {"bytes", highest},
	tempUsed:      {"bytes", highest},
	messageMemory: {"bytes", highest},
	processMemory: {"bytes", highest},
}

// metricOf returns the metric of a key, or nil if only a later version knows the metric.
func metricOf(key string) *metric {
	name, _, _ := strings.Cut(key, ":")
	return metrics[name]
}

var unknown = float32(math.NaN())

func known(v float32) bool { return !math.IsNaN(float64(v)) }

// absent returns the value of a metric that a sample omits.
func (m *metric) absent() float32 {
	if m.keep == mean {
		return 0
	}
	return unknown
}

// combine returns a point after v was added to it as sample number n.
func (m *metric) combine(point, v float32, n uint8) float32 {
	switch {
	case n == 1 || !known(point):
		return v
	case !known(v):
		return point
	case m.keep == highest:
		return max(point, v)
	case m.keep == lowest:
		return min(point, v)
	}
	return point + (v-point)/float32(n)
}
