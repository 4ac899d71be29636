package main

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/quorate/quorate/test/torture/internal/nemesis"
	"github.com/quorate/quorate/test/torture/internal/trial"
)

// printGaps writes a Markdown table of the longest time without a confirmed send, by fault. Each
// cluster has two columns: the median and the maximum over all rounds.
func printGaps(out io.Writer, trials []trial.Options, states []trial.State) {
	head, rule := "| fault | what happens |", "| --- | --- |"
	for _, o := range trials {
		head += fmt.Sprintf(" %s: median | worst |", o.Driver)
		rule += " --- | --- |"
	}
	fmt.Fprintf(out, "\n%s\n%s\n", head, rule)
	for _, f := range nemesis.All {
		row, any := fmt.Sprintf("| `%s` | %s |", f.Name, f.Doc), false
		for _, s := range states {
			gaps := slices.Sorted(slices.Values(s.Gaps[f.Name]))
			if len(gaps) == 0 {
				row += " — | — |"
				continue
			}
			any = true
			row += fmt.Sprintf(" %s | %s |", seconds(gaps[len(gaps)/2]), seconds(gaps[len(gaps)-1]))
		}
		if any {
			fmt.Fprintln(out, row)
		}
	}
}

// seconds formats a gap. A gap below 20 ms is shown as "none".
func seconds(d time.Duration) string {
	if d < 20*time.Millisecond {
		return "none"
	}
	return fmt.Sprintf("%.2f s", d.Seconds())
}
