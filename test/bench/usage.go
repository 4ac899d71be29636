package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// latencies collects durations from concurrent goroutines.
type latencies struct {
	mu  sync.Mutex
	all []time.Duration
}

func (l *latencies) add(d []time.Duration) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, d...)
}

func (l *latencies) quantiles() (p50, p99, p999 time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.all) == 0 {
		return 0, 0, 0
	}
	slices.Sort(l.all)
	return l.all[len(l.all)/2], l.all[len(l.all)*99/100], l.all[len(l.all)*999/1000]
}

// usage is the resource usage of a set of processes since they started.
type usage struct {
	cpu        float64   // seconds, user and system
	perProcess []float64 // like cpu, for each process
	written    int64     // bytes written to disk
	rss        int64     // current resident memory of the largest process, in bytes
}

// usageOf returns the total resource usage of the processes so far.
func usageOf(pids []int) usage {
	var u usage
	u.perProcess = make([]float64, len(pids))
	for i, pid := range pids {
		if b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)); err == nil {
			f := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+2:]))
			var user, sys float64
			fmt.Sscan(f[11], &user)
			fmt.Sscan(f[12], &sys)
			u.perProcess[i] = (user + sys) / 100
			u.cpu += u.perProcess[i]
		}
		if b, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid)); err == nil {
			for line := range strings.SplitSeq(string(b), "\n") {
				var n int64
				if v, ok := strings.CutPrefix(line, "write_bytes: "); ok {
					fmt.Sscan(v, &n)
					u.written += n
				}
			}
		}
		if b, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid)); err == nil {
			var size, rss int64
			fmt.Sscan(string(b), &size, &rss)
			u.rss = max(u.rss, rss*int64(os.Getpagesize()))
		}
	}
	return u
}

// settle is the longest time that waitIdle waits.
var settle = 4 * time.Second

// waitIdle waits for the processes to become idle, so that a broker's deferred
// work is attributed to the workload that caused it.
func waitIdle(pids []int) {
	const interval = 250 * time.Millisecond
	quiet, before := 0, usageOf(pids)
	for range settle / interval {
		<-time.After(interval)
		now := usageOf(pids)
		if now.cpu-before.cpu < 0.1*interval.Seconds()*float64(len(pids)) {
			quiet++
		} else {
			quiet = 0
		}
		if quiet == 2 {
			return
		}
		before = now
	}
}

// stolenTime returns the processor seconds that the host has withheld from this virtual machine.
func stolenTime() float64 {
	var ticks float64
	if b, err := os.ReadFile("/proc/stat"); err == nil {
		fmt.Sscan(strings.Fields(string(b))[8], &ticks)
	}
	return ticks / 100
}

func cpuSelf() float64 {
	var r syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &r) != nil {
		return 0
	}
	return float64(r.Utime.Sec+r.Stime.Sec) + float64(r.Utime.Usec+r.Stime.Usec)/1e6
}
