package sim

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/overlay"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestMutants checks that the simulation finds each planted bug. QUORATE_MUTANTS is the processor time
// for each mutant, and MUTANT lists the only ones to plant. Every run uses the same seeds.
func TestMutants(t *testing.T) {
	limit, err := time.ParseDuration(os.Getenv("QUORATE_MUTANTS"))
	if err != nil {
		t.Skip("make suite NAME=mutants runs this test")
	}
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	bin, err := Build(root, "mutants", overlay.AllMutants()...)
	if err != nil {
		t.Fatal(err)
	}
	var table strings.Builder
	for _, m := range overlay.Mutants {
		if mutant != "" && !slices.Contains(strings.Fields(mutant), m.Name) {
			continue
		}
		t.Run(m.Name, func(t *testing.T) {
			row, err := findViolation(t.Context(), bin, m.Name, limit)
			if err != nil {
				t.Errorf("the planted bug was not found: %s: %v", m.Bug, err)
			}
			fmt.Fprintf(&table, "| `%s` | %s | %s |\n", m.Name, m.Bug, row)
			t.Log(row)
		})
	}
	t.Logf("\n| mutant | planted bug | found | seeds | CPU | simulated | first symptom |\n| --- | --- | --- | --- | --- | --- | --- |\n%s", &table)
}

// findViolation runs seeds until one fails, and returns the cells of a result row.
func findViolation(ctx context.Context, bin, mutant string, limit time.Duration) (string, error) {
	began := time.Now()
	var cpu, simulated time.Duration
	for seed := uint64(1); ; seed++ {
		o, err := Run(ctx, bin, seed, How{Mutant: mutant})
		if cpu > limit {
			err = context.DeadlineExceeded
		}
		if err != nil {
			return fmt.Sprintf("no | %d | %v | %v | ", seed-1, cpu.Round(time.Second), simulated.Round(time.Second)), err
		}
		cpu, simulated = cpu+o.CPU, simulated+o.Simulated
		if !o.OK() {
			if control, err := Run(ctx, bin, seed, How{}); err != nil {
				return "no", err
			} else if !control.OK() {
				return "no", fmt.Errorf("seed %d also fails without the bug: %s", seed, firstSymptom(control))
			}
			return fmt.Sprintf("%v | %d | %v | %v | %s", time.Since(began).Round(time.Second), seed,
				cpu.Round(100*time.Millisecond), simulated.Round(time.Second), firstSymptom(o)), nil
		}
	}
}

var violation = regexp.MustCompile(`VIOLATION: (.*)`)

// firstSymptom returns the start of the first violation or crash message.
func firstSymptom(o *Outcome) string {
	text := ""
	if m := violation.FindStringSubmatch(o.Lines); m != nil {
		text = m[1]
	} else if lines := strings.Split(strings.TrimSpace(o.Died), "\n"); len(lines) > 1 {
		text = lines[1]
	}
	text = strings.ReplaceAll(text, "|", "/")
	return text[:min(len(text), 90)]
}
