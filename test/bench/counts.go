package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// nodeCounts holds the events of one node: the ownCounts, context switches, and then one number for each
// of syscallGroups if system calls are counted. These counts vary much less between rounds than rates.
type nodeCounts []float64

// ownCounts are the titles of the counts that a node reports itself.
var ownCounts = []string{"log flushes", "allocations", "allocated bytes"}

// A counting is the state of a Quorate cluster at the start of a measurement. A nil counting counts
// nothing.
type counting struct {
	q      *quorate
	nodes  []int // the master and a slave; with clients on one slave, that slave
	before []nodeCounts
	err    error
}

// beginCounting returns nil for other brokers, and for nodes whose consoles are in network namespaces.
func beginCounting(s system) *counting {
	q := nodes(s)
	if q == nil || len(q.hosts[0].Prefix) > 0 {
		return nil
	}
	master, err := q.masterIndex()
	c := &counting{q: q, nodes: []int{master, (master + 1) % 3}, err: err}
	if q.route == throughSlave {
		if c.nodes[1] = q.entry; err == nil && master == q.entry {
			c.err = errors.New("the clients' slave has become the master")
		}
	}
	// The kernel's counts are read last here and first in end, so that they exclude the requests for metrics.
	first, err1 := c.ownCounts()
	own, err2 := c.ownCounts()
	c.before = c.kernelCounts()
	if c.err = errors.Join(c.err, err1, err2); c.err != nil {
		return c
	}
	for i, counts := range own {
		copy(c.before[i], counts)
		for k := 1; k < len(counts); k++ { // a reading allocates after it has taken its figures
			c.before[i][k] += counts[k] - first[i][k]
		}
	}
	return c
}

// end returns the counts of the master and the slave since beginCounting, divided by the operations.
func (c *counting) end(operations int64) ([]nodeCounts, error) {
	if c == nil {
		return nil, nil
	}
	after := c.kernelCounts()
	own, err := c.ownCounts()
	if err := errors.Join(c.err, err); err != nil {
		return nil, fmt.Errorf("count the events of the nodes: %w", err)
	}
	for i, counts := range after {
		copy(counts, own[i])
		for k := range counts {
			counts[k] = (counts[k] - c.before[i][k]) / float64(operations)
		}
	}
	return after, nil
}

// kernelCounts returns the current counts without the ownCounts. It records an error in c.err.
func (c *counting) kernelCounts() (all []nodeCounts) {
	for _, i := range c.nodes {
		counts := append(make(nodeCounts, len(ownCounts)), contextSwitches(c.q.Pids()[i]))
		if len(c.q.syscalls) > 0 {
			calls, err := c.q.syscalls[i].read()
			counts, c.err = append(counts, calls...), errors.Join(c.err, err)
		}
		all = append(all, counts)
	}
	return all
}

func (c *counting) ownCounts() (all []nodeCounts, err error) {
	for _, i := range c.nodes {
		flushes, err := readMetric(c.q.console[i], "quorate_log_flush_seconds_count")
		if err != nil {
			return nil, err
		}
		profile, err := c.q.debug(i, "allocs?debug=1")
		if err != nil {
			return nil, err
		}
		objects, err1 := memoryStatistic(profile, "Mallocs")
		bytes, err2 := memoryStatistic(profile, "TotalAlloc")
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		all = append(all, nodeCounts{flushes, objects, bytes})
	}
	return all, nil
}

// memoryStatistic returns a field of runtime.MemStats from the text form of a heap profile.
func memoryStatistic(profile []byte, name string) (float64, error) {
	_, rest, _ := strings.Cut(string(profile), "\n# "+name+" = ")
	value, _, _ := strings.Cut(rest, "\n")
	return strconv.ParseFloat(value, 64)
}

// readMetric returns the first sample of a metric from a node's console.
func readMetric(console, name string) (float64, error) {
	resp, err := (&http.Client{Timeout: 20 * time.Second}).Get("http://admin:admin@" + console + "/metrics")
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(body)) {
		if strings.HasPrefix(line, name+"{") || strings.HasPrefix(line, name+" ") {
			return strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
		}
	}
	return 0, fmt.Errorf("the response of %s (%s) has no metric %s", console, resp.Status, name)
}

// threads returns the ids of the threads of a process.
func threads(pid int) (ids []int) {
	entries, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)) // a process that has exited has no threads
	for _, e := range entries {
		if id, err := strconv.Atoi(e.Name()); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// contextSwitches returns the voluntary and involuntary context switches of the threads of a process.
// Go's threads live as long as their process.
func contextSwitches(pid int) (sum float64) {
	for _, id := range threads(pid) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/status", pid, id))
		for line := range strings.Lines(string(status)) {
			if _, value, ok := strings.Cut(line, "voluntary_ctxt_switches:"); ok {
				n, _ := strconv.ParseFloat(strings.TrimSpace(value), 64)
				sum += n
			}
		}
	}
	return sum
}

// countsTable prints the medians of the counts per operation, if there are any.
func countsTable(w io.Writer, all []result) {
	rows := [][]string{slices.Concat([]string{"workload", "per operation: master / slave"}, ownCounts, []string{"context switches"})}
	for _, group := range syscallGroups {
		rows[0] = append(rows[0], group.title)
	}
	columns := len(rows[0])
	for _, g := range groups(all) {
		if slices.ContainsFunc(g, func(r result) bool { return len(r.counts) == 0 }) {
			continue
		}
		events := len(g[0].counts[0])
		for _, r := range g {
			events = min(events, len(r.counts[0]))
		}
		cells := []string{g[0].work, g[0].system}
		for k := range events {
			cells = append(cells, fmt.Sprintf("%.2f / %.2f",
				medianOf(g, func(r result) float64 { return r.counts[0][k] }), medianOf(g, func(r result) float64 { return r.counts[1][k] })))
		}
		rows, columns = append(rows, cells), min(columns, len(cells))
	}
	if len(rows) == 1 {
		return
	}
	for i := range rows {
		rows[i] = rows[i][:columns]
	}
	fmt.Fprintln(w)
	markdown(w, rows)
}
