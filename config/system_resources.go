package config

import (
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/platform"
)

// defaultMemory is what the Go runtime may take where nothing limits it. The
// process takes some 60 MB more: its code, and pages that were given back late.
const defaultMemory = 320 * mib

// memoryLimit is what the process may use: GOMEMLIMIT, else the heap that Java was to
// have, and no more than nine tenths of what the machine grants, else the default.
func memoryLimit(heap int64) int64 {
	if n := debug.SetMemoryLimit(-1); n > 0 && n < math.MaxInt64 {
		return n
	}
	granted := cgroupMemoryLimit("/")
	switch {
	case granted > 0 && heap > 0:
		return min(heap, granted/10*9)
	case granted > 0:
		return granted / 10 * 9
	case heap > 0:
		return heap
	}
	return defaultMemory
}

// controlled returns the lowest memory limit of the control groups that this process is
// in, 0 if there is none. A container sees its own group as the root; a service of
// systemd is several groups below it, and each of them may have a limit. root is / but
// for tests.
func cgroupMemoryLimit(root string) int64 {
	raw, err := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	if err != nil {
		raw = []byte("0::/\n")
	}
	lowest := int64(0)
	for line := range strings.Lines(string(raw)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		mount, file := "sys/fs/cgroup", "memory.max"
		if controllers != "" { // version 1
			mount, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		}
		if controllers != "" && controllers != "memory" {
			continue
		}
		for dir := filepath.Clean("/" + group); ; dir = filepath.Dir(dir) {
			if n := limitIn(filepath.Join(root, mount, dir, file)); n > 0 && (lowest == 0 || n < lowest) {
				lowest = n
			}
			if dir == filepath.Dir(dir) {
				break
			}
		}
	}
	return lowest
}

func limitIn(file string) int64 {
	raw, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(raw)), 10, 64)
	if err != nil || n >= 1<<50 { // version 1 writes a huge number for none, version 2 "max"
		return 0
	}
	return n
}

// diskSize is the size of the file system that dir is on, or will be; 0 if
// that cannot be found out.
func diskSize(dir string) int64 {
	for {
		if size, err := platform.DiskSize(dir); err == nil {
			return size
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return 0
		}
		dir = parent
	}
}
