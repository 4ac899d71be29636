package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
)

// wideWorkloads returns the default workloads of mode wide.
func wideWorkloads() []string {
	return slices.DeleteFunc(workloadNames(slices.Concat(javaWorkloads, protocolWorkloads)), func(name string) bool { return name == javaFill })
}

// wide measures many kinds of clients. It prints their figures, and then the ratios of this build to
// the other systems, with the worst ratio first.
func wide(dir string, o options, w io.Writer) error {
	all, err := interleave(dir, o, func(id string) []string {
		if id != "slave" && id != "other-slave" {
			return o.workloads
		}
		return slices.DeleteFunc(slices.Clone(o.workloads), func(name string) bool { return slices.Contains(workloadNames(javaWorkloads), name) })
	})
	table(w, all)
	fmt.Fprintln(w)
	markdown(w, gapRows(all, o.systems))
	return err
}

// gapRows returns one row for each workload of this build, directly and through a slave, and one column
// of ratios for each other system with results. Failures come first, and the other rows are sorted by
// their lowest ratio.
func gapRows(all []result, systems []string) [][]string {
	heading, references := []string{"workload", "route", "operations/s"}, []string{}
	for _, id := range systems {
		first := slices.IndexFunc(all, func(r result) bool { return r.id == id })
		if first < 0 || id == "slave" || id == "other-slave" {
			continue
		}
		if id == "quorate" && !slices.Contains(systems, "slave") {
			continue
		}
		references = append(references, id)
		heading = append(heading, "ratio to "+all[first].system+map[string]string{"quorate": ", directly"}[id])
	}
	var gaps []gap
	for _, g := range groups(all) {
		if r := summary(g); r.id == "quorate" || r.id == "slave" {
			gaps = append(gaps, newGap(all, r, references))
		}
	}
	slices.SortStableFunc(gaps, func(a, b gap) int { return cmp.Compare(a.lowest, b.lowest) })
	rows := [][]string{heading}
	for _, g := range gaps {
		rows = append(rows, g.cells)
	}
	return rows
}

// A gap is one row of the table of ratios.
type gap struct {
	cells  []string
	lowest float64 // of the median ratios; 0 after a failure, and infinite without a ratio
}

// newGap compares the summary of a workload's rounds with each reference. The other build is compared
// on the same route.
func newGap(all []result, own result, references []string) gap {
	route := map[string]string{"quorate": "directly", "slave": "through a slave"}[own.id]
	g := gap{[]string{own.work, route, cmp.Or(own.absent, formatNumber(own.rate))}, math.Inf(1)}
	if own.absent != "" {
		g.lowest = 0
	}
	for _, id := range references {
		if id == "other" && own.id == "slave" {
			id = "other-slave"
		}
		var r ratio
		if id != own.id {
			r = roundRatios(all, own.work, own.id, id, rateOf)
		}
		if len(r.quotients) > 0 {
			g.lowest = min(g.lowest, middle(r.quotients))
		}
		g.cells = append(g.cells, r.String())
	}
	return g
}
