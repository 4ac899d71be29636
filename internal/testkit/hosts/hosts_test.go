package hosts

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// must returns f, or fails the test if err is not nil. It skips the test if the machine cannot
// degrade links.
func must(t *testing.T, f *Fault, err error) *Fault {
	t.Helper()
	if errors.Is(err, ErrNoLines) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func both(a, b int) []direction { return []direction{{a, b}, {b, a}} }

func TestPartitions(t *testing.T) {
	h := New(t, 3)
	p := newUDPSockets(t, h, Machine, 0, 1, 2)
	p.checkCut(t)
	do := func(f *Fault, err error) *Fault { t.Helper(); return must(t, f, err) }

	halves := do(h.Partition([]int{0}, []int{1, 2}))
	p.checkCut(t, append(both(0, 1), both(0, 2)...)...)
	clients := do(h.Partition([]int{0}, []int{Machine}))
	p.checkCut(t, append(append(both(0, 1), both(0, 2)...), both(0, Machine)...)...)
	if err := halves.Heal(); err != nil {
		t.Fatal(err)
	}
	p.checkCut(t, both(0, Machine)...)
	if err := errors.Join(clients.Heal(), clients.Heal()); err != nil {
		t.Fatal(err)
	}
	p.checkCut(t)

	do(h.Middle(1, 0, 1, 2))
	p.checkCut(t, both(0, 2)...)
	do(h.OneWay([]int{1}, []int{0, Machine}))
	p.checkCut(t, append(both(0, 2), direction{1, 0}, direction{1, Machine})...)
	do(h.Isolate(0))
	if err := errors.Join(h.HealAll(), h.HealAll()); err != nil {
		t.Fatal(err)
	}
	p.checkCut(t)
	do(h.Isolate(2))
	p.checkCut(t, append(append(both(2, 0), both(2, 1)...), both(2, Machine)...)...)

	if f, err := h.Partition([]int{0}, []int{7}); err == nil {
		t.Errorf("Partition accepted a host that does not exist: %v", f)
	}
}

// TestReplace removes a host that is involved in active faults, and adds another host.
func TestReplace(t *testing.T) {
	h := New(t, 2)
	f, err := h.Partition([]int{0}, []int{1})
	must(t, f, err)
	f, err = h.Degrade(1, Line{Delay: time.Millisecond})
	must(t, f, err)
	if err := h.Remove(1); err != nil {
		t.Fatal(err)
	}
	i, host, err := h.Add()
	if err != nil {
		t.Fatal(err)
	}
	if i != 2 || host.IP == h.Hosts[1].IP {
		t.Errorf("the new host is number %d with the address %s", i, host.IP)
	}
	newUDPSockets(t, h, Machine, 0, 2).checkCut(t)
	if err := h.HealAll(); err != nil {
		t.Fatal(err)
	}
	if _, err := h.Isolate(1); err == nil {
		t.Error("Isolate accepted a removed host")
	}
}

// TestHalfOpen checks that the peer does not see a connection close until the fault is healed.
func TestHalfOpen(t *testing.T) {
	h := New(t, 2)
	a, b, _ := connected(t, h, 0, 1)
	f, err := h.HalfOpen(1)
	must(t, f, err)
	b.Close()
	if err := a.SetReadDeadline(time.Now().Add(200 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("Read during the fault returned %v, want a timeout", err)
	}
	if err := f.Heal(); err != nil {
		t.Fatal(err)
	}
	if err := a.SetReadDeadline(time.Now().Add(2 * time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the peer did not see the close after the fault was healed")
	}
}

func TestReset(t *testing.T) {
	h := New(t, 2)
	for _, pair := range [][2]int{{0, 1}, {Machine, 1}, {1, Machine}} {
		a, b, _ := connected(t, h, pair[0], pair[1])
		if err := h.Reset(pair[0], pair[1]); err != nil {
			t.Fatal(err)
		}
		for _, c := range []interface {
			Read([]byte) (int, error)
			SetReadDeadline(time.Time) error
		}{a, b} {
			if err := c.SetReadDeadline(time.Now().Add(2 * time.Minute)); err != nil {
				t.Fatal(err)
			}
			_, err := c.Read(make([]byte, 1))
			if !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.ECONNABORTED) {
				t.Errorf("%v: %v", pair, err)
			}
		}
	}
}

// TestLeftBehind creates a network in a process that is then killed. The next call of New, in any
// process, must remove the leftovers.
func TestLeftBehind(t *testing.T) {
	if os.Getenv("QUORATE_LEAVE_HOSTS") != "" {
		h := New(t, 2)
		if err := os.WriteFile(os.Getenv("QUORATE_LEAVE_HOSTS"), []byte(h.subnet.name()), 0o644); err != nil {
			t.Fatal(err)
		}
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	}
	file := filepath.Join(t.TempDir(), "name")
	cmd := exec.Command(os.Args[0], "-test.run=^TestLeftBehind$")
	cmd.Env = append(os.Environ(), "QUORATE_LEAVE_HOSTS="+file)
	out, _ := cmd.CombinedOutput()
	name, err := os.ReadFile(file)
	if err != nil {
		t.Skipf("the child process could not create hosts: %s", out)
	}
	h := New(t, 0)
	for _, left := range []string{"/run/netns/" + string(name) + "-1", "/sys/class/net/" + string(name) + "-1"} {
		if _, err := os.Stat(left); err == nil {
			t.Errorf("%s still exists", left)
		}
	}
	other := New(t, 1)
	if other.Bridge == h.Bridge {
		t.Errorf("two networks use the address %s", h.Bridge)
	}
}
