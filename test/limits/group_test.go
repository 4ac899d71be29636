//go:build linux

package limits

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
)

// A controlGroup makes the kernel enforce a memory limit.
type controlGroup struct {
	dir string
	groupVersion
}

// A groupVersion has the names that differ between the two versions of control groups.
type groupVersion struct {
	own                 *regexp.Regexp // finds the path of a process's group in /proc/PID/cgroup
	mount               string
	limit, swap, events string // files of a group
	swapIncludesMemory  bool
}

var groupVersions = []groupVersion{
	{regexp.MustCompile(`(?m)^\d+:memory:(.*)$`), "/sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", "memory.oom_control", true},
	{regexp.MustCompile(`(?m)^0::(.*)$`), "/sys/fs/cgroup", "memory.max", "memory.swap.max", "memory.events", false},
}

// newControlGroup creates a group with a limit in bytes below the test's own group, or skips the test. The processes of
// the group must have ended when the test's cleanup removes it.
func newControlGroup(t *testing.T, limit int) *controlGroup {
	g, err := createGroup()
	if err == nil {
		t.Cleanup(func() { check(t, os.Remove(g.dir)) })
		err = g.set(g.limit, limit)
	}
	if err != nil {
		t.Skipf("the test needs permission to create a control group with a memory limit below its own: %v", err)
	}
	swap := 0
	if g.swapIncludesMemory {
		swap = limit
	}
	if err := g.set(g.swap, swap); !errors.Is(err, fs.ErrNotExist) { // a kernel without swap accounting lacks the file
		check(t, err)
	}
	return g
}

func createGroup() (*controlGroup, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	for _, v := range groupVersions {
		if m := v.own.FindSubmatch(own); m != nil {
			dir, err := os.MkdirTemp(filepath.Join(v.mount, string(m[1])), "quorate-test-")
			return &controlGroup{dir, v}, err
		}
	}
	return nil, errors.New("the process is in no memory control group")
}

func (g *controlGroup) set(name string, value int) error {
	f, err := os.OpenFile(filepath.Join(g.dir, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(f, value)
	return errors.Join(err, f.Close())
}

// prefix returns a command that joins the group and then executes its arguments.
func (g *controlGroup) prefix() []string {
	return []string{"sh", "-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(g.dir, "cgroup.procs")}
}

var killsLine = regexp.MustCompile(`(?m)^oom_kill (\d+)$`)

// kills returns the number of processes that the kernel has killed at the limit.
func (g *controlGroup) kills() (int, error) {
	text, err := os.ReadFile(filepath.Join(g.dir, g.events))
	if err != nil {
		return 0, err
	}
	m := killsLine.FindSubmatch(text)
	if m == nil {
		return 0, fmt.Errorf("%s has no line oom_kill", g.events)
	}
	return strconv.Atoi(string(m[1]))
}
