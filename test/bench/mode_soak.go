package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// soak runs all rounds on one cluster, so that its table shows any drift. Each round fills a backlog,
// runs workload c beside it, and drains it. The run fails if the master changes.
func soak(dir string, o options, w io.Writer) error {
	rows := [][]string{{"time", "messages/s", "p99", "RSS MB", "open files", "disk MB", "stolen %"}}
	defer func() { markdown(w, rows) }()
	q, began := &quorate{}, time.Now()
	return runSystem(q, filepath.Join(dir, "soak"), func(system) error {
		_, _, first, err := q.inspect()
		if err != nil {
			return err
		}
		for range o.rounds {
			r, err := soakRound(q, o.load)
			files, disk, term, inspectErr := q.inspect()
			if err = errors.Join(err, inspectErr); err != nil {
				return err
			}
			if term != first {
				return fmt.Errorf("the term went from %d to %d without a fault", first, term)
			}
			rows = append(rows, []string{time.Since(began).Round(time.Second).String(), formatNumber(r.rate), formatDuration(r.p99),
				fmt.Sprint(r.rss >> 20), fmt.Sprint(files), fmt.Sprint(disk >> 20), fmt.Sprintf("%.0f", r.stolen)})
			log.Printf("%v, %d open files, disk %d MB", r, files, disk>>20)
		}
		return nil
	})
}

func soakRound(s system, l load) (result, error) {
	backlog := newQuota(time.Hour, l.depth)
	if err := produce(s, 8, 200, l.size, backlog, nil, func(int) []destination { return []destination{queue("backlog")} }); err != nil {
		return result{}, err
	}
	rs, err := endToEnd(s, l)
	if err != nil {
		return result{}, err
	}
	return rs[0], verifyBacklog(s, []string{"backlog"}, newTally(), backlog.total(), l)
}

// inspect returns the highest number of open files, disk usage and term of any node.
func (q *quorate) inspect() (files int, disk int64, term uint64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for i, pid := range q.Pids() {
		dir := filepath.Join(q.dir, fmt.Sprintf("n%d", i))
		open, openErr := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
		used, diskErr := proc.DiskUsage(dir)
		st, statusErr := console.NewClient(filepath.Join(dir, "quorate.sock")).Status(ctx)
		files, disk, term, err = max(files, len(open)), max(disk, used), max(term, st.Term), errors.Join(err, openErr, diskErr, statusErr)
	}
	return files, disk, term, err
}
