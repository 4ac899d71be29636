package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// withSyscalls says whether the system calls of Quorate's nodes are counted.
var withSyscalls bool

const tracepoints = "/sys/kernel/tracing/events/"

// syscallGroups lists the columns of system calls. A group without calls counts all of them.
var syscallGroups = []struct {
	title string
	calls []string
}{
	{"system calls", nil},
	{"futex, nanosleep, sched_yield", []string{"futex", "nanosleep", "sched_yield"}},
	{"epoll", []string{"epoll_pwait", "epoll_pwait2"}},
	{"read", []string{"read"}},
	{"write", []string{"write", "writev"}},
	{"pwrite, sync", []string{"pwrite64", "pwritev", "pwritev2", "fdatasync", "fsync"}},
}

// A syscallCounter counts the system calls of a process with the kernel's tracepoints, like perf stat.
// It stays open between measurements, because attaching and detaching take long.
type syscallCounter struct {
	groups [][]*os.File // for each of syscallGroups, one counter per tracepoint and thread
}

// countSyscalls returns one counter per process. It returns none unless withSyscalls is set and the
// kernel permits the counting.
func countSyscalls(pids []int) []*syscallCounter {
	if !withSyscalls {
		return nil
	}
	all, err := open(len(pids), func(i int) (*syscallCounter, error) { return newSyscallCounter(pids[i]) })
	if err != nil {
		log.Printf("System calls are not counted. That needs root, and tracefs at /sys/kernel/tracing: %v", err)
	}
	return all
}

// newSyscallCounter attaches to every thread of a process. Later threads inherit the counters, but a
// thread that starts in the meantime may not, so the function then starts again.
func newSyscallCounter(pid int) (*syscallCounter, error) {
	for {
		c, ids := &syscallCounter{groups: make([][]*os.File, len(syscallGroups))}, threads(pid)
		if err := c.attach(ids); err != nil {
			c.Close()
			return nil, err
		}
		if slices.Equal(ids, threads(pid)) {
			return c, nil
		}
		c.Close()
	}
}

func (c *syscallCounter) attach(threads []int) error {
	for i, group := range syscallGroups {
		if group.calls == nil {
			if err := c.attachEvent(i, "raw_syscalls/sys_enter", threads); err != nil {
				return err
			}
		}
		for _, call := range group.calls {
			// An older kernel lacks some of the calls.
			if err := c.attachEvent(i, "syscalls/sys_enter_"+call, threads); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

func (c *syscallCounter) attachEvent(group int, event string, threads []int) error {
	text, err := os.ReadFile(tracepoints + event + "/id")
	if err != nil {
		return err
	}
	attr := unix.PerfEventAttr{Type: unix.PERF_TYPE_TRACEPOINT, Size: uint32(unsafe.Sizeof(unix.PerfEventAttr{})), Bits: unix.PerfBitInherit}
	if attr.Config, err = strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err != nil {
		return err
	}
	for _, id := range threads {
		fd, err := unix.PerfEventOpen(&attr, id, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
		if err != nil {
			return fmt.Errorf("count %s: %w", event, err)
		}
		c.groups[group] = append(c.groups[group], os.NewFile(uintptr(fd), event))
	}
	return nil
}

// read returns the calls so far, for each of syscallGroups.
func (c *syscallCounter) read() ([]float64, error) {
	sums := make([]float64, len(c.groups))
	for i, files := range c.groups {
		for _, f := range files {
			var n uint64
			if err := binary.Read(f, binary.NativeEndian, &n); err != nil {
				return sums, err
			}
			sums[i] += float64(n)
		}
	}
	return sums, nil
}

func (c *syscallCounter) Close() {
	for _, f := range slices.Concat(c.groups...) {
		f.Close()
	}
}
