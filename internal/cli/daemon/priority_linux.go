package daemon

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// LowerPriority gives this process the lowest CPU and I/O priority, so that it does not slow down a
// node.
//
// On Linux, priorities belong to threads, and a new thread inherits the priority of its creator.
// LowerPriority therefore repeats until it finds no new thread.
func LowerPriority() {
	seen := map[string]bool{}
	for more := true; more; {
		threads, _ := os.ReadDir("/proc/self/task") // without /proc, the priority stays unchanged
		more = false
		for _, t := range threads {
			if id, err := strconv.Atoi(t.Name()); err == nil && !seen[t.Name()] {
				lowerThreadPriority(id)
				seen[t.Name()], more = true, true
			}
		}
	}
}

func lowerThreadPriority(id int) {
	const (
		process = 1       // IOPRIO_WHO_PROCESS [ioprio_set(2)]
		idle    = 3 << 13 // IOPRIO_CLASS_IDLE
	)
	_ = unix.Setpriority(unix.PRIO_PROCESS, id, 19)
	_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, process, uintptr(id), idle)
}
