package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/test/torture/internal/trial"
)

// run runs all clusters of the plan concurrently and returns the exit status.
func (p plan) run(ctx context.Context) int {
	trials, err := p.trials()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	root, err := proc.Root()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	rev, err := revision(root)
	if err != nil {
		rev = "unknown" // a copy of the sources without git
	}
	fmt.Println("building the product")
	bin, err := p.build()
	defer os.RemoveAll(bin)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	screen := newScreen(trials)
	var wg sync.WaitGroup
	for i, o := range trials {
		wg.Go(func() {
			err := start(ctx, o, func(s trial.State) { screen.update(i, s) })
			if err != nil {
				screen.fail(i, err)
			}
		})
	}
	wg.Wait()
	screen.close()
	if p.Survey > 0 {
		printGaps(os.Stdout, trials, screen.states)
	}
	code := 0
	if p.record {
		ledger := localLedgerFile
		if p.tracked {
			ledger = ledgerFile
		}
		if err := appendToLedger(filepath.Join(root, ledger), rev, trials, screen.states); err != nil {
			fmt.Fprintln(os.Stderr, "ledger:", err)
			code = 1
		}
	}
	for i, o := range trials {
		if !printResult(o, screen.states[i], p.keep) {
			code = 1
		}
	}
	return code
}

// trials returns the options of each cluster.
func (p plan) trials() ([]trial.Options, error) {
	drivers := []string{p.Driver}
	if p.Driver == "both" {
		drivers = []string{"peers", "zookeeper"}
	}
	var all []trial.Options
	for range p.clusters {
		for _, d := range drivers {
			if d != "peers" && d != "zookeeper" {
				return nil, fmt.Errorf("unknown driver %q: use peers, zookeeper or both", d)
			}
			o := p.Options
			o.Driver, o.Seed = d, p.Seed+uint64(len(all))
			o.Dir = filepath.Join(p.Dir, fmt.Sprintf("torture-%d-%d", os.Getpid(), o.Seed))
			all = append(all, o)
		}
	}
	return all, nil
}

// build builds the normal binary and the fault-injection binary. The trials use copies, so a build
// during the run does not affect them. The caller removes the returned directory.
func (p plan) build() (dir string, err error) {
	if dir, err = os.MkdirTemp(p.Dir, "torture-bin-"); err != nil {
		return "", err
	}
	for variable, binary := range map[string]func() (string, error){"QUORATE_BINARY": proc.Binary, "QUORATE_LAB_BINARY": proc.LabBinary} {
		path, err := binary()
		if err != nil {
			return dir, err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return dir, err
		}
		copyPath := filepath.Join(dir, filepath.Base(path))
		if err := errors.Join(os.WriteFile(copyPath, data, 0o755), os.Setenv(variable, copyPath)); err != nil {
			return dir, err
		}
	}
	return dir, nil
}

// printResult prints the result of a trial and reports whether it passed. The files of a passed
// trial are removed unless keep is set.
func printResult(o trial.Options, s trial.State, keep bool) bool {
	fmt.Printf("\n%s, %d nodes, seed %d: ", o.Mode(), o.Nodes, o.Seed)
	if s.Skipped != "" {
		fmt.Println("not run: " + s.Skipped)
		return true
	}
	fmt.Printf("%d sends confirmed, %d faults in %v, longest gap %v (%s), %v with a healthy majority, longest recovery %v (%s), at most %d MB per node\n",
		s.Confirmed, count(s.Faults), s.Elapsed.Round(1e9), s.Gap.Round(1e6), s.GapBy, s.HealthyGap.Round(1e6), s.Recovery.Round(1e6), s.RecoveryBy, s.Memory>>20)
	for _, f := range slices.Sorted(maps.Keys(s.Back)) {
		fmt.Printf("  all clients reconnected after %s: %v\n", f, s.Back[f])
	}
	if r := s.Segments; o.Retains() || r.Retained > 0 {
		fmt.Printf("  %d log segments retained, %d of them also sent in snapshots; %d of %d power cuts hit a node with retained segments\n",
			r.Retained, r.Sent, r.PowerCutsWith, r.PowerCuts)
	}
	if o.AllClients {
		printSurvival(s)
	}
	if len(s.Violations) == 0 {
		if !keep {
			_ = os.RemoveAll(o.Dir)
		}
		return true
	}
	fmt.Printf("%d VIOLATIONS:\n  %s\n", len(s.Violations), strings.Join(s.Violations, "\n  "))
	fmt.Printf("All files are kept in %s: events.log lists the faults, and n1.log, n2.log, ... are the nodes' logs.\n", o.Dir)
	fmt.Printf("To repeat the same random choices: %s\n", rerunCommand(o))
	return false
}

// printSurvival prints what has happened to the connections that stay on their nodes.
func printSurvival(s trial.State) {
	r := s.Residents
	fmt.Printf("  connections survived %d of %d changes of master: %d of %d connections, %d times in total, at most %d times in a row\n",
		r.Changes, s.Changes, r.Survivors, r.Connections, r.Survivals, r.Longest)
	for _, reason := range slices.Sorted(maps.Keys(r.Closings)) {
		fmt.Printf("  %5d closed: %s\n", r.Closings[reason], reason)
	}
}

// rerunCommand returns the command that repeats a trial.
func rerunCommand(o trial.Options) string {
	c := fmt.Sprintf("go run ./test/torture -driver %s -nodes %d -seed %d -for %v -rate %v -openwire %.2f -amqp %.2f -mqtt=%v", o.Driver, o.Nodes, o.Seed, o.For, o.Rate, o.OpenWire, o.AMQP, o.MQTT)
	if o.AllClients {
		c += " -clients all"
	}
	if len(o.Faults) > 0 {
		c += " -faults " + strings.Join(o.Faults, ",")
	}
	return c
}

func count(faults map[string]int) int {
	sum := 0
	for _, n := range faults {
		sum += n
	}
	return sum
}
