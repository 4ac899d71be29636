package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// diskID is the id of the result that describes the disk in workload k. Its rate is the number of
// large messages per second that the disk can write three times.
const diskID = "disk"

// compare measures every workload on every system, round by round.
func compare(dir string, o options, w io.Writer) error {
	all, err := interleave(dir, o, func(string) []string { return o.workloads })
	return errors.Join(err, report(w, all, o.systems[:1], o.chart))
}

// report prints the figures, and the ratios with one column for each of the given systems. It also draws
// the chart, unless chartFile is empty.
func report(w io.Writer, all []result, columns []string, chartFile string) error {
	table(w, all)
	if rows := ratioRows(all, columns); len(rows) > 1 {
		fmt.Fprintln(w)
		markdown(w, rows)
	}
	if chartFile == "" {
		return nil
	}
	return os.WriteFile(chartFile, chart(all), 0o644)
}

// interleave measures the systems in turn, round by round. The function plan returns the workloads
// for a system. If a workload fails its verification, interleave completes the run and returns the
// results together with the error.
func interleave(dir string, o options, plan func(system string) []string) (all []result, mismatches error) {
	p := newProgress(0)
	for _, name := range o.systems {
		p.steps += o.rounds * len(plan(name))
	}
	o.load.java = &javaClient{dir: filepath.Join(dir, "java")}
	missing := map[string]bool{}
	for round := range o.rounds {
		rs, err := measureDisk(dir, round, o)
		if err != nil {
			return all, fmt.Errorf("measure the disk: %w", err)
		}
		all = append(all, rs...)
		for _, name := range roundOrder(o.systems, round) {
			if missing[name] || len(plan(name)) == 0 {
				continue
			}
			err := withSystem(name, filepath.Join(dir, fmt.Sprintf("%s-%d", name, round)), func(s system) error {
				rs, err := measureAll(p, s, plan(name), o.load)
				for _, r := range rs {
					r.id, r.round = name, round
					all = append(all, r)
				}
				mismatches = errors.Join(mismatches, err)
				return nil
			})
			var notInstalled notInstalledError
			if errors.As(err, &notInstalled) {
				missing[name] = true
				p.steps -= (o.rounds - round) * len(plan(name))
			}
			if err != nil {
				log.Printf("%s: %v", name, err)
			}
		}
	}
	return all, mismatches
}

// roundOrder returns the order of the systems in a round, because a system's position affects its
// figures. An odd round reverses the previous round, so that each system runs before and after every
// other system equally often. Each pair of rounds starts one system later.
func roundOrder(systems []string, round int) []string {
	first := round / 2 % len(systems)
	order := slices.Concat(systems[first:], systems[:first])
	if round%2 == 1 {
		slices.Reverse(order)
	}
	return order
}

// measureDisk measures the disk without a broker.
func measureDisk(dir string, round int, o options) ([]result, error) {
	rate, lat, err := fsyncRate(dir)
	if err != nil {
		return nil, err
	}
	log.Printf("round %d of %d: three concurrent writers sync %.0f times per second each, median latency %v", round+1, o.rounds, rate, formatDuration(lat))
	rs := []result{{system: "disk baseline", work: "flush", rate: rate, p50: lat}}
	if !slices.Contains(o.workloads, "k") {
		return rs, nil
	}
	sequential, err := sequentialRate(dir, o.load.time)
	if err != nil {
		return nil, err
	}
	log.Printf("  one writer appends and syncs %.0f MB per second", sequential/1e6)
	return append(rs, result{id: diskID, round: round, system: "disk's sequential rate divided by three", work: "k", rate: sequential / 3 / largeSize}), nil
}

// measureAll runs the workloads on a started system. A workload that fails or is not supported yields
// a result without figures. The error lists the workloads that failed their verification.
func measureAll(p *progress, s system, names []string, l load) (all []result, mismatches error) {
	defer l.java.Stop()
	if k, ok := s.(*kafka); ok {
		k.warmUp(names, l)
	}
	for _, work := range names {
		rs, err := runWorkload(s, work, l)
		all = append(all, rs...)
		for _, r := range rs {
			log.Printf("    %s %s", s.Name(), r)
		}
		if err == nil {
			p.step("%s %s", s.Name(), work)
			continue
		}
		p.step("%s %s: %v", s.Name(), work, err)
		if errors.Is(err, errMismatch) {
			mismatches = errors.Join(mismatches, fmt.Errorf("%s, workload %s: %w", s.Name(), work, err))
		}
		if !slices.ContainsFunc(rs, func(r result) bool { return r.absent != "" }) {
			all = append(all, absentResult(s, work, err))
		}
	}
	return all, mismatches
}

// absentResult returns the result of a workload that ended with an error.
func absentResult(s system, work string, err error) result {
	r := result{work: work, system: s.Name(), absent: "failed"}
	if unsupported, ok := errors.AsType[unsupportedError](err); ok {
		r.absent = string(unsupported)
	} else if errors.Is(err, errMismatch) {
		r.absent = "failed the verification"
	}
	return r
}

// A runner is a system that decides how it runs a workload.
type runner interface {
	run(w workload, l load) ([]result, error)
}

func runWorkload(s system, name string, l load) ([]result, error) {
	w, err := findWorkload(name)
	if err != nil {
		return nil, err
	}
	if r, ok := s.(runner); ok {
		return r.run(w, l)
	}
	return w.run(s, l)
}

func findWorkload(name string) (workload, error) {
	for _, w := range workloads {
		if w.name == name {
			return w, nil
		}
	}
	return workload{}, fmt.Errorf("workload %q is not one of %s", name, strings.Join(workloadNames(workloads), ", "))
}

// withSystem starts the named system, calls f, stops the system and removes its directory.
func withSystem(name, dir string, f func(s system) error) error {
	s, err := newSystem(name)
	if err != nil {
		return err
	}
	return runSystem(s, dir, f)
}

func runSystem(s system, dir string, f func(s system) error) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	defer s.Stop()
	began := time.Now()
	if err := s.Start(dir); err != nil {
		return fmt.Errorf("start: %w", err)
	}
	log.Printf("  %s is up after %v", s.Name(), time.Since(began).Round(time.Millisecond))
	return f(s)
}
