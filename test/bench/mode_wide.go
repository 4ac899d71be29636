package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
)

// wideWorkloads returns the default workloads of mode wide.
func wideWorkloads() []string {
	return slices.DeleteFunc(workloadNames(slices.Concat(javaWorkloads, protocolWorkloads)), func(name string) bool { return name == javaFill })
}

// wideRoutes describes how the clients reach each system of this build. The same system of the other build
// has the prefix "other-".
var wideRoutes = map[string]string{"quorate": "directly", "slave": "through a slave", "tls": "with TLS"}

// isIndirect reports whether a system is either build on a route other than the direct one.
func isIndirect(id string) bool {
	return id != "quorate" && wideRoutes[strings.TrimPrefix(id, "other-")] != ""
}

// wide measures many kinds of clients. It prints their figures, and then the ratios of this build to
// the other systems, with the worst ratio first.
func wide(dir string, o options, w io.Writer) error {
	all, err := interleave(dir, o, func(id string) []string {
		if !isIndirect(id) {
			return o.workloads
		}
		return slices.DeleteFunc(slices.Clone(o.workloads), func(name string) bool { return slices.Contains(workloadNames(javaWorkloads), name) })
	})
	table(w, all)
	fmt.Fprintln(w)
	markdown(w, gapRows(all, o.systems))
	return err
}

// gapRows returns one row for each workload and route of this build, and one column
// of ratios for each other system with results. Failures come first, and the other rows are sorted by
// their lowest ratio.
func gapRows(all []result, systems []string) [][]string {
	heading, references := []string{"workload", "route", "operations/s"}, []string{}
	for _, id := range systems {
		first := slices.IndexFunc(all, func(r result) bool { return r.id == id })
		if first < 0 || isIndirect(id) {
			continue
		}
		if id == "quorate" && !slices.ContainsFunc(systems, isIndirect) {
			continue
		}
		references = append(references, id)
		heading = append(heading, "ratio to "+all[first].system+map[string]string{"quorate": ", directly"}[id])
	}
	var gaps []gap
	for _, g := range groups(all) {
		if r := summary(g); wideRoutes[r.id] != "" {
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
	g := gap{[]string{own.work, wideRoutes[own.id], cmp.Or(own.absent, formatNumber(own.rate))}, math.Inf(1)}
	if own.absent != "" {
		g.lowest = 0
	}
	for _, id := range references {
		if id == "other" && isIndirect(own.id) {
			id = "other-" + own.id
		}
		r := roundRatios(all, own.work, own.id, id, rateOf)
		if len(r.quotients) > 0 {
			g.lowest = min(g.lowest, middle(r.quotients))
		}
		g.cells = append(g.cells, r.String())
	}
	return g
}
