package main

import (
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

var comparisons = []comparison{
	{"16 producers with 100 unconfirmed messages each, against NATS always synced", "a", against("nats"), rateOf},
	{"the same, against NATS with default sync", "a", against("nats-default"), rateOf},
	{"200 synchronous producers, against NATS always synced", "h", against("nats"), rateOf},
	{"one synchronous producer, against NATS always synced", "b", against("nats"), rateOf},
	{"the same, against the lower bound", "b", against(boundID), rateOf},
	{"the lower bound itself, against NATS always synced", "b", func(string) (string, string) { return boundID, "nats" }, rateOf},
	{"messages of 256 KiB, against NATS always synced", "k", against("nats"), rateOf},
	{"the same, as a share of the disk's sequential rate divided by three", "k", against(diskID), rateOf},
	{"CPU per message over AMQP, relative to STOMP, without consumers", "a", amqpToSTOMP, cpuOf},
	{"the same, with consumers", "c", amqpToSTOMP, cpuOf},
}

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

// ratios measures the operands of the comparisons in one interleaved run. It prints their figures,
// and then the ratios with one column per Quorate system.
func ratios(dir string, o options, w io.Writer) error {
	columns := slices.DeleteFunc(slices.Clone(o.systems), func(id string) bool {
		return slices.Contains([]string{"nats", "nats-default", "amqp", "other-amqp", boundID}, id)
	})
	all, err := interleave(dir, o, func(id string) []string {
		return slices.DeleteFunc(slices.Clone(o.workloads), func(work string) bool { return !isOperand(id, work, columns) })
	})
	table(w, all)
	fmt.Fprintln(w)
	markdown(w, ratioRows(all, columns))
	return err
}

// isOperand reports whether a comparison in one of the columns needs a workload of a system.
func isOperand(id, work string, columns []string) bool {
	for _, c := range comparisons {
		for _, column := range columns {
			if of, to := c.operands(column); c.work == work && (of == id || to == id) {
				return true
			}
		}
	}
	return false
}

// ratioRows returns the table of ratios. It omits the column of a system without results.
func ratioRows(all []result, columns []string) [][]string {
	rows := [][]string{{"ratio: median (min–max)", "workload"}}
	for _, c := range comparisons {
		rows = append(rows, []string{c.title, c.work})
	}
	for _, id := range columns {
		first := slices.IndexFunc(all, func(r result) bool { return r.id == id })
		if first < 0 {
			continue
		}
		rows[0] = append(rows[0], all[first].system)
		for i, c := range comparisons {
			of, to := c.operands(id)
			rows[i+1] = append(rows[i+1], roundRatios(all, c.work, of, to, c.figure).String())
		}
	}
	return rows
}

// A ratio divides a figure of one system by that of another, round by round, so that drift in the
// machine's speed cancels out.
type ratio struct {
	quotients []float64
	failed    bool // the dividend failed in at least one round
	leftOut   int  // rounds in which the divisor failed
}

func roundRatios(all []result, work, of, to string, figure func(result) float64) (r ratio) {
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
		return "—"
	}
	text := fmt.Sprintf("%.2f (%.2f–%.2f)", middle(r.quotients), slices.Min(r.quotients), slices.Max(r.quotients))
	if r.leftOut > 0 {
		text += fmt.Sprintf(", reference failed in %d of %d rounds", r.leftOut, r.leftOut+len(r.quotients))
	}
	return text
}

// ratiosToOthers prints the rate of one system as a ratio to each other rate of the same workload.
func ratiosToOthers(w io.Writer, all []result, id string) {
	rows := [][]string{{"workload", "reference", "rate of " + id + " as a ratio: median (min–max)"}}
	seen := map[[2]string]bool{}
	for _, r := range all {
		if key := [2]string{r.work, r.id}; r.id != "" && r.id != id && r.absent == "" && !seen[key] {
			seen[key] = true
			rows = append(rows, []string{r.work, r.system, roundRatios(all, r.work, id, r.id, rateOf).String()})
		}
	}
	if len(rows) > 1 {
		fmt.Fprintln(w)
		markdown(w, rows)
	}
}
