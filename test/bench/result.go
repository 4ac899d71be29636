package main

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"time"
)

// A result is one measurement.
type result struct {
	work, system string
	rate         float64 // messages per second
	p50, p99     time.Duration
	p999         time.Duration
	cpu          float64 // CPU seconds per replica per 100,000 messages
	busiest      float64 // like cpu, for the busiest replica (the master)
	clientCPU    float64 // CPU seconds of the benchmark process per 100,000 messages
	perCore      float64 // messages per CPU second, with the CPU time of all replicas added up
	written      float64 // bytes written to disk per replica and per body byte sent
	rss          int64   // resident memory of the largest replica, in bytes
	stolen       float64 // percentage of the processor time that the host withheld

	messages int64
	counts   []nodeCounts  // per message, of the master and a slave; empty for other brokers
	nodes    []nodeProfile // empty unless the nodes were profiled

	id     string // the system's name in the -systems flag
	round  int
	note   string // a sentence that follows the table
	absent string // why the result has no figures; empty if it has figures
}

func (r result) String() string {
	if r.absent != "" {
		return r.work + ": " + r.absent
	}
	return fmt.Sprintf("%s: %.0f/s, p50 %v, p99 %v, p99.9 %v, CPU %.2f s/100k/replica, written %.2f, RSS %d MB, stolen %.0f%%",
		r.work, r.rate, formatDuration(r.p50), formatDuration(r.p99), formatDuration(r.p999), r.cpu, r.written, r.rss>>20, r.stolen)
}

// A measurement is in progress from beginMeasurement until its end method is called.
type measurement struct {
	s            system
	r            result
	load         load
	lat          latencies
	before       usage
	counting     *counting
	selfCPU      float64
	stolen       float64
	began        time.Time
	waitProfiles func() []nodeProfile
}

func beginMeasurement(s system, work string, l load) *measurement {
	m := &measurement{s: s, r: result{work: work, system: s.Name()}, load: l}
	waitIdle(m.s.Pids())
	m.waitProfiles = profile(s, work, l)
	m.counting = beginCounting(s)
	m.before, m.selfCPU, m.stolen, m.began = usageOf(s.Pids()), cpuSelf(), stolenTime(), time.Now()
	return m
}

// end completes the measurement. n is the number of messages from which the rate is computed, and
// bodies is the number of messages that producers sent. If err is not nil, end returns err without
// a result.
func (m *measurement) end(n, bodies int64, err error) ([]result, error) {
	took := time.Since(m.began)
	self := cpuSelf() - m.selfCPU
	m.r.stolen = 100 * (stolenTime() - m.stolen) / took.Seconds() / float64(runtime.NumCPU())
	counts, countErr := m.counting.end(n)
	m.r.counts = counts
	m.r.nodes, m.r.messages = m.waitProfiles(), n
	if err := errors.Join(err, countErr); err != nil {
		return nil, err
	}
	if n == 0 {
		return nil, fmt.Errorf("%s: no message in %v", m.r.work, took)
	}
	m.r.rss = usageOf(m.s.Pids()).rss
	waitIdle(m.s.Pids())
	after := usageOf(m.s.Pids())
	r, replicas := m.r, float64(len(m.s.Pids()))
	r.rate = float64(n) / took.Seconds()
	r.p50, r.p99, r.p999 = m.lat.quantiles()
	r.cpu = (after.cpu - m.before.cpu) / replicas * 1e5 / float64(n)
	for i := range after.perProcess {
		r.busiest = max(r.busiest, (after.perProcess[i]-m.before.perProcess[i])*1e5/float64(n))
	}
	for i := range r.nodes {
		r.nodes[i].cpu = after.perProcess[i] - m.before.perProcess[i]
	}
	r.clientCPU = self * 1e5 / float64(n)
	if used := after.cpu - m.before.cpu; used > 0 {
		r.perCore = float64(n) / used
	}
	r.written = float64(after.written-m.before.written) / replicas / float64(bodies*int64(m.load.size))
	return []result{r}, nil
}

// median returns the median of each field over a group of results.
func median(g []result) result {
	m := g[0]
	m.rate = medianOf(g, func(r result) float64 { return r.rate })
	m.p50 = time.Duration(medianOf(g, func(r result) float64 { return float64(r.p50) }))
	m.p99 = time.Duration(medianOf(g, func(r result) float64 { return float64(r.p99) }))
	m.p999 = time.Duration(medianOf(g, func(r result) float64 { return float64(r.p999) }))
	m.cpu = medianOf(g, func(r result) float64 { return r.cpu })
	m.busiest = medianOf(g, func(r result) float64 { return r.busiest })
	m.clientCPU = medianOf(g, func(r result) float64 { return r.clientCPU })
	m.perCore = medianOf(g, func(r result) float64 { return r.perCore })
	m.written = medianOf(g, func(r result) float64 { return r.written })
	m.stolen = medianOf(g, func(r result) float64 { return r.stolen })
	m.rss = int64(medianOf(g, func(r result) float64 { return float64(r.rss) }))
	return m
}

func medianOf(g []result, f func(result) float64) float64 {
	v := make([]float64, 0, len(g))
	for _, r := range g {
		v = append(v, f(r))
	}
	return middle(v)
}

// middle sorts v and returns its median.
func middle(v []float64) float64 {
	slices.Sort(v)
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// groups returns the rounds of each workload and broker, sorted by workload.
func groups(all []result) [][]result {
	var gs [][]result
	for _, r := range all {
		i := slices.IndexFunc(gs, func(g []result) bool { return g[0].work == r.work && g[0].system == r.system })
		if i < 0 {
			i, gs = len(gs), append(gs, nil)
		}
		gs[i] = append(gs[i], r)
	}
	slices.SortStableFunc(gs, func(a, b []result) int { return strings.Compare(a[0].work, b[0].work) })
	return gs
}

// summary returns the medians of a group. If any round has no figures, it returns that round instead,
// because a median of the other rounds would hide a failure.
func summary(g []result) result {
	for _, r := range g {
		if r.absent != "" {
			return r
		}
	}
	return median(g)
}

// table prints the medians over all rounds as a Markdown table, followed by their notes and the counts of Quorate's nodes.
func table(w io.Writer, all []result) {
	rows := [][]string{{"workload", "broker", "messages/s", "min–max", "p50", "p99", "p99.9", "CPU s/100k/replica", "busiest replica", "client CPU s/100k", "messages/core s", "written/byte/replica", "RSS MB", "stolen %"}}
	for _, g := range groups(all) {
		cells := make([]string, len(rows[0]))
		copy(cells, row(g))
		rows = append(rows, cells)
	}
	markdown(w, rows)
	printed := map[string]bool{"": true}
	for _, r := range all {
		if !printed[r.note] {
			printed[r.note] = true
			fmt.Fprintf(w, "\n%s\n", r.note)
		}
	}
	countsTable(w, all)
}

// row returns the cells for the rounds of one workload and broker.
func row(g []result) []string {
	m := summary(g)
	if m.absent != "" {
		return []string{m.work, m.system, m.absent}
	}
	lo, hi := g[0].rate, g[0].rate
	for _, r := range g {
		lo, hi = min(lo, r.rate), max(hi, r.rate)
	}
	return []string{m.work, m.system, formatNumber(m.rate), formatNumber(lo) + "–" + formatNumber(hi), formatDuration(m.p50), formatDuration(m.p99), formatDuration(m.p999),
		fmt.Sprintf("%.2f", m.cpu), fmt.Sprintf("%.2f", m.busiest), fmt.Sprintf("%.2f", m.clientCPU), formatNumber(m.perCore), fmt.Sprintf("%.2f", m.written), fmt.Sprint(m.rss >> 20), fmt.Sprintf("%.0f", m.stolen)}
}

// markdown writes a Markdown table with aligned columns.
func markdown(w io.Writer, rows [][]string) {
	widths := make([]int, len(rows[0]))
	for _, r := range rows {
		for i, cell := range r {
			widths[i] = max(widths[i], len([]rune(cell)))
		}
	}
	for n, r := range rows {
		for i, cell := range r {
			fmt.Fprintf(w, "| %s%s ", cell, strings.Repeat(" ", widths[i]-len([]rune(cell))))
		}
		fmt.Fprintln(w, "|")
		if n == 0 {
			fmt.Fprintln(w, "|"+strings.Repeat(" --- |", len(r)))
		}
	}
}

// formatNumber formats f as an integer with thousands separators.
func formatNumber(f float64) string {
	s := fmt.Sprintf("%.0f", f)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// formatDuration formats d with about three significant digits.
func formatDuration(d time.Duration) string {
	switch {
	case d == 0:
		return "—"
	case d < time.Millisecond:
		return fmt.Sprintf("%.2f ms", float64(d)/1e6)
	case d < 100*time.Millisecond:
		return fmt.Sprintf("%.1f ms", float64(d)/1e6)
	}
	return d.Round(time.Millisecond).String()
}
