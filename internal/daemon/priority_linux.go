package daemon

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// yield gives this process the lowest priority for processor and disk: nodes go first.
//
// Linux knows priorities of threads only. A new thread has that of the one that starts it, so
// there may be more to do until a look finds no other thread.
func LowerPriority() {
	seen := map[string]bool{}
	for more := true; more; {
		threads, _ := os.ReadDir("/proc/self/task") // without it, the command works as fast as others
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
