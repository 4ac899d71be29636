package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
)

// A comparison is one row of the table of ratios. It divides a figure of a Quorate system by the same
// figure of a reference in the same round.
type comparison struct {
	title, work string
	// operands returns the ids of the dividend and the divisor for a Quorate system.
	operands func(id string) (of, to string)
	figure   func(result) float64
}

// specialComparisons follow the ratios of the rates.
var specialComparisons = []comparison{
	{"rate of the lower bound itself, to NATS R3, always synced", "b", func(string) (string, string) { return boundID, "nats" }, rateOf},
	{"CPU per message over AMQP, to STOMP", "a", amqpToSTOMP, cpuOf},
	{"CPU per message over AMQP, to STOMP", "c", amqpToSTOMP, cpuOf},
}

// ratioWorkloads restricts the workloads of some systems in mode ratios.
var ratioWorkloads = map[string][]string{boundID: {"b"}, "amqp": {"a", "c"}, "other-amqp": {"a", "c"}}

func against(reference string) func(string) (string, string) {
	return func(id string) (string, string) { return id, reference }
}

// amqpToSTOMP returns empty ids for a system that has no AMQP counterpart.
func amqpToSTOMP(id string) (string, string) {
	if amqp, ok := map[string]string{"quorate": "amqp", "other": "other-amqp"}[id]; ok {
		return amqp, id
	}
	return "", ""
}

func rateOf(r result) float64 { return r.rate }

func cpuOf(r result) float64 { return r.cpu }

// ratios is like compare, but also prints the ratios of the other build.
func ratios(dir string, o options, w io.Writer) error {
	all, err := interleave(dir, o, func(id string) []string {
		only, restricted := ratioWorkloads[id]
		return slices.DeleteFunc(slices.Clone(o.workloads), func(work string) bool { return restricted && !slices.Contains(only, work) })
	})
	return errors.Join(err, report(w, all, slices.Compact([]string{o.systems[0], "other"}), o.chart))
}

// comparisons returns one comparison for each measured workload of each system except own, and then the
// specialComparisons.
func comparisons(all []result, own string) (cs []comparison) {
	for _, g := range groups(all) {
		measured := slices.ContainsFunc(g, func(r result) bool { return r.absent == "" })
		if r := g[0]; measured && r.id != own {
			cs = append(cs, comparison{"rate, to " + r.system, r.work, against(r.id), rateOf})
		}
	}
	return append(cs, specialComparisons...)
}

// ratioRows returns the table of ratios. It omits the column of a system without results, and the rows
// without a ratio.
func ratioRows(all []result, columns []string) [][]string {
	heading, ids := []string{"workload", "ratio: median (min–max)"}, []string{}
	for _, id := range columns {
		if first := slices.IndexFunc(all, func(r result) bool { return r.id == id }); first >= 0 {
			heading, ids = append(heading, all[first].system), append(ids, id)
		}
	}
	rows := [][]string{heading}
	for _, c := range comparisons(all, columns[0]) {
		var cells []string
		for _, id := range ids {
			of, to := c.operands(id)
			cells = append(cells, roundRatios(all, c.work, of, to, c.figure).String())
		}
		if slices.ContainsFunc(cells, func(cell string) bool { return cell != noRatio }) {
			rows = append(rows, append([]string{c.work, c.title}, cells...))
		}
	}
	return rows
}

// noRatio is the text of a ratio whose operands were not measured.
const noRatio = "—"

// A ratio divides a figure of one system by that of another, round by round, so that drift in the
// machine's speed cancels out.
type ratio struct {
	quotients []float64
	failed    bool // the dividend failed in at least one round
	leftOut   int  // rounds in which the divisor failed
}

// roundRatios returns an empty ratio for a system and itself.
func roundRatios(all []result, work, of, to string, figure func(result) float64) (r ratio) {
	if of == to {
		return r
	}
	for _, a := range all {
		if a.id != of || a.work != work {
			continue
		}
		for _, b := range all {
			if b.id != to || b.work != work || a.round != b.round {
				continue
			}
			switch {
			case a.absent != "":
				r.failed = true
			case b.absent != "":
				r.leftOut++
			case figure(b) > 0:
				r.quotients = append(r.quotients, figure(a)/figure(b))
			}
		}
	}
	return r
}

// String returns the median and the range, and the number of rounds that were left out. One failure of
// the dividend replaces them.
func (r ratio) String() string {
	switch {
	case r.failed:
		return "failed"
	case len(r.quotients) == 0 && r.leftOut > 0:
		return "reference failed"
	case len(r.quotients) == 0:
		return noRatio
	}
	text := fmt.Sprintf("%.2f (%.2f–%.2f)", middle(r.quotients), slices.Min(r.quotients), slices.Max(r.quotients))
	if r.leftOut > 0 {
		text += fmt.Sprintf(", reference failed in %d of %d rounds", r.leftOut, r.leftOut+len(r.quotients))
	}
	return text
}
