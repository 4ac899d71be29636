package config

import (
	"cmp"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/platform"
)

// memoryLimit returns the default of broker.memory. GOMEMLIMIT takes precedence. Otherwise the limit is the smaller of the Java
// heap size and what fits into granted, the limit of the control group. Without either, it is limits.BaseMemory.
func memoryLimit(heap, granted int64) int64 {
	if n := limits.ProcessMemory(); n > 0 && n < math.MaxInt64 {
		return n
	}
	switch {
	case granted > 0 && heap > 0:
		return min(heap, limits.DefaultMemory(granted))
	case granted > 0:
		return limits.DefaultMemory(granted)
	case heap > 0:
		return heap
	}
	return limits.BaseMemory
}

// ContainerMemory returns the memory limit of this process in bytes, or 0.
func ContainerMemory() int64 { return cgroupMemoryLimit("/") }

// cgroupMemoryLimit returns the lowest memory limit of this process's control groups, or 0 if there
// is none. A container sees its own group as the root. A systemd service is several levels below
// the root, and each level may have a limit. The kernel throttles a process above memory.high, so that is a
// limit too. root is "/" except in tests.
func cgroupMemoryLimit(root string) int64 {
	raw, err := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	if err != nil {
		raw = []byte("0::/\n")
	}
	lowest := int64(0)
	for line := range strings.Lines(string(raw)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		mount, files := "sys/fs/cgroup", []string{"memory.max", "memory.high"}
		if controllers != "" { // cgroup v1
			if !slices.Contains(strings.Split(controllers, ","), "memory") {
				continue
			}
			mount, files = "sys/fs/cgroup/"+controllers, []string{"memory.limit_in_bytes", "memory.stat"}
		}
		for dir := filepath.Clean("/" + group); ; dir = filepath.Dir(dir) {
			for _, file := range files {
				if n := limitIn(filepath.Join(root, mount, dir, file)); n > 0 {
					lowest = min(cmp.Or(lowest, n), n)
				}
			}
			if dir == filepath.Dir(dir) {
				break
			}
		}
	}
	return lowest
}

// limitIn returns the limit in a file of a control group, or 0. The statistics of cgroup v1 include the limit of the
// parents that a container cannot see.
func limitIn(file string) int64 {
	raw, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	text := string(raw)
	if _, inherited, found := strings.Cut(text, "hierarchical_memory_limit "); found {
		text, _, _ = strings.Cut(inherited, "\n")
	}
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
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
