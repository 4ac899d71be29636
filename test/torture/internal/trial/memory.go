package trial

import (
	"fmt"
	"os"
	"time"

	"github.com/quorate/quorate/test/torture/internal/nemesis"
)

// maxFiles is the limit of open files in a node under the traffic of a trial.
const maxFiles = 1000

// memory monitors the resource usage of the nodes' processes.
type memory struct {
	stop, done chan struct{}
}

// watchMemory measures the nodes every second until the run ends.
func watchMemory(r *trial) *memory {
	m := &memory{stop: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(m.done)
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				r.measure()
				r.countSegments()
			case <-m.stop:
				return
			}
		}
	}()
	r.Cleanup(func() { close(m.stop); <-m.done })
	return m
}

// measure records the peak memory of the nodes. It reports a violation if a node uses too much
// memory or too many files.
func (r *trial) measure() {
	for _, n := range r.world.Cluster.Nodes {
		peak, err := n.PeakRSS()
		if err != nil {
			continue // the node is not running
		}
		files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.Pid()))
		r.mu.Lock()
		r.state.Memory = max(r.state.Memory, peak)
		r.mu.Unlock()
		if r.Memory > 0 && peak > r.Memory {
			r.violation("%s had %d MB of memory, more than %d", n.Name, peak>>20, r.Memory>>20)
			r.Memory = 0 // report only once
		}
		if len(files) > maxFiles+nemesis.Crowd+r.Crowd {
			r.violation("%s has %d files open", n.Name, len(files))
		}
	}
}
