package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"
)

const (
	// isolationPeriod is short, so that the machine's speed hardly changes between two periods.
	isolationPeriod = 250 * time.Millisecond
	// periodGap lets a broker finish its background work before the other broker's period begins.
	periodGap = 40 * time.Millisecond
	// warmUp is the longest unmeasured period at the start of a round.
	warmUp = time.Second
)

// isolation measures the throughput of well-behaved clients during each fault.
func isolation(dir string, o options, w io.Writer) error {
	return measureFaults(dir, o, w, faults, min(isolationPeriod, o.load.time))
}

// measureFaults prints one row per fault and system. It measures all rows even if one fails.
func measureFaults(dir string, o options, w io.Writer, faults []fault, period time.Duration) (failed error) {
	rows := [][]string{{"fault", "broker", "messages/s baseline", "with fault", "ratio: median (min–max)", "p99 baseline", "p99 with fault"}}
	p := newProgress(len(o.systems) * len(faults) * o.rounds)
	for _, name := range o.systems {
		for _, f := range faults {
			row, err := trial{dir, name, f, o.load, period}.row(o.rounds, p)
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s with %s: %w", name, f.name, err))
				continue
			}
			rows = append(rows, row)
		}
	}
	markdown(w, rows)
	return failed
}

// A trial compares two instances of a system, of which one has the fault. The load alternates between
// them in short periods, which cancels drift in the machine's speed. One instance would not do: a
// broker stores the backlog of a slow consumer later, and that work would slow down the baseline.
type trial struct {
	dir, system string
	fault       fault
	load        load // its time is the total of one instance's periods in a round
	period      time.Duration
}

func (t trial) row(rounds int, p *progress) ([]string, error) {
	var baseline, faulty []result
	for round := range rounds {
		a, b, err := t.round(round)
		if err != nil {
			return nil, err
		}
		baseline, faulty = append(baseline, a), append(faulty, b)
		p.step("%s with %s: %.0f/s, baseline %.0f/s", a.system, t.fault.name, b.rate, a.rate)
	}
	a, b := median(baseline), median(faulty)
	ratio := roundRatios(append(baseline, faulty...), a.work, b.id, a.id, rateOf).String()
	return []string{t.fault.name, a.system, formatNumber(a.rate), formatNumber(b.rate), ratio, formatDuration(a.p99), formatDuration(b.p99)}, nil
}

// round measures two new instances. The instance that starts first has the fault in odd rounds.
func (t trial) round(round int) (baseline, faulty result, err error) {
	var second result
	first, err := t.withScene("first", round%2 == 1, func(a *scene) (err error) {
		second, err = t.withScene("second", round%2 == 0, func(b *scene) error { return t.alternate([]*scene{a, b}) })
		return err
	})
	first.round, second.round = round, round
	if round%2 == 1 {
		return second, first, err
	}
	return first, second, err
}

// withScene starts an instance and its clients, calls f, and returns the instance's verified result.
func (t trial) withScene(id string, bad bool, f func(*scene) error) (r result, err error) {
	s, err := newSystem(t.system)
	if err != nil {
		return r, err
	}
	if q, ok := s.(interface{ nodes() *quorate }); ok && t.fault.name == fullStore {
		q.nodes().flags = []string{"--store-usage", fmt.Sprint(smallStore)}
	}
	err = runSystem(s, filepath.Join(t.dir, id), func(s system) error {
		sc, err := openScene(s, t.load, t.fault, bad)
		if err != nil {
			return err
		}
		err = f(sc)
		r, err = sc.finish(err)
		return err
	})
	r.id = fmt.Sprint("fault: ", bad)
	return r, err
}

// alternate runs the periods in the order A B, B A, A B and so on.
func (t trial) alternate(scenes []*scene) error {
	for _, sc := range scenes {
		if _, _, err := sc.run(min(warmUp, t.load.time)); err != nil {
			return err
		}
	}
	for i := range int(t.load.time / t.period) {
		for k := range scenes {
			<-time.After(periodGap)
			if err := scenes[(i+k)%len(scenes)].measure(t.period); err != nil {
				return err
			}
		}
	}
	return nil
}
