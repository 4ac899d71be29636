package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	pprof "github.com/google/pprof/profile"
)

// serialCores is the size of the server for which mode serial calculates the limit.
const serialCores = 16

// A stage is a goroutine through which every message passes. More cores do not speed it up.
type stage struct {
	role, name string
	function   string // the goroutine's main function, without the module path
	// goroutines is the number of goroutines that run the function. A profile does not distinguish
	// them, so each is charged an equal part.
	goroutines float64
}

var stages = []stage{
	{"master", "applier, with completion callbacks", "cluster/replica.(*applier).round", 1},
	{"master", "raft loop", "cluster/replica.(*loop).round", 1},
	{"master", "log writer", "cluster/replica.(*writer).round", 1},
	{"master", "generation writer", "storage/store.(*writer).run", 1},
	{"master", "link writer for one slave", "cluster/replica/link.(*outbound).write", 2}, // both slaves get the same entries
	{"slave", "applier", "cluster/replica.(*applier).round", 1},
	{"slave", "raft loop", "cluster/replica.(*loop).round", 1},
	{"slave", "log writer", "cluster/replica.(*writer).round", 1},
	{"slave", "generation writer", "storage/store.(*writer).run", 1},
	{"slave", "link reader", "cluster/replica/link.(*inbound).read", 1},
}

// A roleCost sums up the CPU time of the nodes with one role, in seconds.
type roleCost struct {
	messages float64            // counted once per node
	used     float64            // according to the kernel
	sampled  float64            // according to the profiles
	within   map[string]float64 // the part of sampled below each stage's function
}

// perMessage returns the CPU microseconds of one node per message.
func (c *roleCost) perMessage() float64 { return 1e6 * c.used / c.messages }

// share returns a stage's share of its node's CPU time.
func (c *roleCost) share(s stage) float64 { return c.within[s.function] / s.goroutines / c.sampled }

// addProfile adds the samples of a CPU profile.
func (c *roleCost) addProfile(p *pprof.Profile) error {
	column, err := p.SampleIndexByName("cpu")
	if err != nil {
		return err
	}
	for _, sample := range p.Sample {
		seconds := float64(sample.Value[column]) / 1e9
		c.sampled += seconds
		c.within[stageFunction(sample)] += seconds
	}
	return nil
}

// stageFunction returns the outermost function of a stage in a sample's stack, or "" if there is none.
func stageFunction(sample *pprof.Sample) string {
	for _, location := range slices.Backward(sample.Location) {
		for _, line := range slices.Backward(location.Line) {
			name := strings.TrimPrefix(line.Function.Name, "github.com/quorate/quorate/internal/")
			if slices.ContainsFunc(stages, func(s stage) bool { return s.function == name }) {
				return name
			}
		}
	}
	return ""
}

// A clusterCost holds the costs of one workload by role.
type clusterCost map[string]*roleCost

func newClusterCost() clusterCost {
	return clusterCost{"master": {within: map[string]float64{}}, "slave": {within: map[string]float64{}}}
}

// add adds a measurement and its profiles. The profiles provide only the shares of the stages. The
// CPU time per message comes from the kernel's counters, which cover exactly the counted messages.
func (c clusterCost) add(r result) error {
	if len(r.nodes) == 0 {
		return errors.New("mode serial supports only Quorate")
	}
	for _, n := range r.nodes {
		if n.err != nil {
			return n.err
		}
		p, err := pprof.ParseData(n.data)
		if err != nil {
			return fmt.Errorf("profile of the %s: %w", n.role, err)
		}
		cost := c[n.role]
		cost.messages += float64(r.messages)
		cost.used += n.cpu
		if err := cost.addProfile(p); err != nil {
			return fmt.Errorf("profile of the %s: %w", n.role, err)
		}
	}
	return nil
}

// limits returns the messages per second that the master's cores allow, the messages per second that
// the busiest stage allows, and that stage.
func (c clusterCost) limits() (byCores, byStage float64, busiest stage) {
	var longest float64
	for _, s := range stages {
		if micros := c[s.role].share(s) * c[s.role].perMessage(); micros > longest {
			longest, busiest = micros, s
		}
	}
	return serialCores * 1e6 / c["master"].perMessage(), 1e6 / longest, busiest
}

// column returns the cells for the rows of serialTitles.
func (c clusterCost) column() []string {
	var cells []string
	for i, s := range stages {
		cost := c[s.role]
		if i == 0 || stages[i-1].role != s.role {
			cells = append(cells, fmt.Sprintf("%.1f µs", cost.perMessage()))
		}
		if share := cost.share(s); share > 0 {
			cells = append(cells, fmt.Sprintf("%.2f µs (%.1f %%)", share*cost.perMessage(), 100*share))
		} else {
			cells = append(cells, "no samples")
		}
	}
	byCores, byStage, busiest := c.limits()
	return append(cells, fmt.Sprintf("%.0f %%", 100*c["master"].sampled/c["master"].used), busiest.role+": "+busiest.name,
		formatNumber(byStage), formatNumber(byCores), formatNumber(min(byCores, byStage)))
}

func serialTitles() []string {
	var titles []string
	for i, s := range stages {
		if i == 0 || stages[i-1].role != s.role {
			titles = append(titles, s.role+": all goroutines")
		}
		titles = append(titles, s.role+": "+s.name)
	}
	return append(titles, "part of the master's CPU time in its profiles", "busiest goroutine", "calculated: messages/s that this goroutine allows",
		fmt.Sprintf("calculated: messages/s that %d cores allow", serialCores), fmt.Sprintf("calculated: limit of one master on %d cores", serialCores))
}

// serial profiles Quorate's nodes. It reports the CPU time per message of each stage, summed over all
// rounds, and calculates the limit of one master on a large server.
func serial(dir string, o options, w io.Writer) error {
	o.load.profile = true
	all, failed := interleave(dir, o, func(string) []string { return o.workloads })
	table(w, all)
	all = slices.DeleteFunc(all, func(r result) bool { return r.messages == 0 })
	rows := [][]string{{"CPU time per message (share of the node)"}}
	for _, title := range serialTitles() {
		rows = append(rows, []string{title})
	}
	for _, rounds := range groups(all) {
		cost, title := newClusterCost(), rounds[0].work+", "+rounds[0].system
		for _, r := range rounds {
			if err := cost.add(r); err != nil {
				return fmt.Errorf("%s: %w", title, err)
			}
		}
		for i, cell := range append([]string{title}, cost.column()...) {
			rows[i] = append(rows[i], cell)
		}
	}
	fmt.Fprintln(w)
	markdown(w, rows)
	return failed
}
