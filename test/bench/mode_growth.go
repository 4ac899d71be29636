package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"
)

// growth measures how the results change with message size, number of connections and backlog
// depth. It completes the other series if one fails.
func growth(dir string, o options, w io.Writer) (failed error) {
	series := map[string]func(system, options, *progress) ([]result, error){"size": bySize, "connections": byConnections, "depth": byDepth}
	steps := map[string]int{"size": len(sizes), "connections": len(connections), "depth": 2}
	names, total := strings.Split(o.of, ","), 0
	for _, name := range names {
		if series[name] == nil {
			return fmt.Errorf("-of %q is not one of size, connections, depth", name)
		}
		total += steps[name]
	}
	p := newProgress(total * len(o.systems) * o.rounds)
	for _, name := range names {
		var all []result
		for round := range o.rounds {
			for _, systemName := range roundOrder(o.systems, round) {
				err := withSystem(systemName, filepath.Join(dir, systemName), func(s system) error {
					rs, err := series[name](s, o, p)
					all = append(all, rs...)
					return err
				})
				if err != nil {
					failed = errors.Join(failed, fmt.Errorf("%s by %s: %w", systemName, name, err))
				}
			}
		}
		fmt.Fprintf(w, "By %s:\n\n", name)
		table(w, all)
		fmt.Fprintln(w)
	}
	return failed
}

var (
	sizes       = []int{100, 1 << 10, 10 << 10, 100 << 10, 1 << 20}
	connections = []int{1, 10, 100, 1000}
)

// bySize sends and consumes messages of each size.
func bySize(s system, o options, p *progress) ([]result, error) {
	var all []result
	for i, size := range sizes {
		l := o.load
		l.size = size
		queues := queueNames(fmt.Sprintf("size%d", i), 4)
		if err := prepare(s, queues, size); err != nil {
			return all, err
		}
		rs, err := runEndToEnd(s, fmt.Sprintf("%d bytes", size), l, 4, 4, queues, window(size))
		if err != nil {
			return all, err
		}
		all = append(all, rs...)
		p.step("%s %s", s.Name(), rs[0])
	}
	return all, nil
}

// byConnections measures increasing numbers of connections, each of which sends one message at a
// time.
func byConnections(s system, o options, p *progress) ([]result, error) {
	var all []result
	for _, n := range connections {
		rs, err := sendOnly(s, fmt.Sprintf("connections%d", n), o.load, n, 1)
		if err != nil {
			return all, err
		}
		rs[0].work = fmt.Sprintf("%d connections", n)
		all = append(all, rs...)
		p.step("%s %s", s.Name(), rs[0])
	}
	return all, nil
}

// byDepth measures traffic through other queues without a backlog, and then beside one.
func byDepth(s system, o options, p *progress) ([]result, error) {
	var all []result
	if err := prepare(s, []string{"deep"}, o.load.size); err != nil {
		return nil, err
	}
	for i, depth := range []int{0, o.deep} {
		q := newQuota(time.Hour, max(depth, 1))
		err := produce(s, 8, 200, o.load.size, q, nil, func(int) []destination { return []destination{queue("deep")} })
		if err != nil {
			return all, err
		}
		stepQueues := queueNames(fmt.Sprintf("depth%d", i), 4)
		if err := prepare(s, stepQueues, o.load.size); err != nil {
			return all, err
		}
		rs, err := runEndToEnd(s, fmt.Sprintf("%d pending", depth), o.load, 4, 4, stepQueues, 200)
		if err != nil {
			return all, err
		}
		all = append(all, rs...)
		p.step("%s %s", s.Name(), rs[0])
	}
	return all, nil
}
