package config

import (
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/platform"
)

// memoryLimit returns the memory limit of the process. GOMEMLIMIT takes precedence. Otherwise the
// limit is the smaller of the Java heap size and 90% of the cgroup limit. Without either, it is
// limits.BaseMemory.
func memoryLimit(heap int64) int64 {
	if n := limits.ProcessMemory(); n > 0 && n < math.MaxInt64 {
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
	return limits.BaseMemory
}

// cgroupMemoryLimit returns the lowest memory limit of this process's control groups, or 0 if there
// is none. A container sees its own group as the root. A systemd service is several levels below
// the root, and each level may have a limit. root is "/" except in tests.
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
		if controllers != "" { // cgroup v1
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
	if err != nil || n >= 1<<50 { // no limit: a huge number in cgroup v1, "max" in v2
		return 0
	}
	return n
}

// diskSize returns the size of the file system that contains dir or its nearest existing parent, or
// 0 if the size is unknown.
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
