// Package hosts makes several hosts out of one machine: network namespaces
// joined by a bridge, and every fault that a network can have between them.
//
// Hosts are numbered from 0; Machine is the machine itself, where the clients of
// the tests run. A fault is a value that can be healed; faults add up, and each
// heals by itself. What is cut vanishes without a word, as with a pulled cable.
//
//	net := hosts.New(t, 6) // three nodes, three servers of ZooKeeper
//	cut, err := net.Partition([]int{0}, []int{3, 4, 5})
//	...
//	err = cut.Heal()
//
// Faults may be made and healed by any goroutine and give their errors back. All
// of it needs root and Debian's iproute2 and nftables. Each net has a subnet of
// its own (subnet.go), so many processes can have nets at the same time.
package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// Machine stands for the machine itself among the numbers of hosts.
const Machine = -1

// A Net is a bridge with hosts on it.
type Net struct {
	Hosts  []proc.Host // those made by New; Add gives the later ones
	Bridge string      // the address of the machine itself on the bridge

	subnet *subnet
	mu     struct {
		sync.Mutex
		alive   []bool // by number of host
		faults  []*Fault
		shapers map[int]*shaper
	}
}

// New makes n hosts, which end with the test. The test is skipped where the
// machine does not allow it.
func New(t testing.TB, n int) *Net {
	t.Helper()
	if err := checkSupport(); err != nil {
		t.Skipf("this test needs network namespaces, which this machine does not allow: %v", err)
	}
	h, err := open(n)
	if h != nil {
		t.Cleanup(func() {
			if err := h.destroy(); err != nil {
				t.Errorf("remove the hosts: %v", err)
			}
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// open makes n hosts. With an error it may return a net of which a part is there.
func open(n int) (*Net, error) {
	removeStale()
	s, err := claim()
	if err != nil {
		return nil, err
	}
	h := &Net{Bridge: s.machine(), subnet: s}
	h.mu.shapers = map[int]*shaper{}
	if err := s.bridge(); err != nil {
		return h, err
	}
	for range n {
		_, host, err := h.Add()
		if err != nil {
			return h, err
		}
		h.Hosts = append(h.Hosts, host)
	}
	return h, nil
}

// possible tries once a process whether there can be hosts, which are more than root may
// have in a container.
var checkSupport = sync.OnceValue(func() error {
	if os.Getuid() != 0 {
		return errors.New("they need root")
	}
	for _, tool := range []string{"ip", "ss", "nft"} {
		if _, err := exec.LookPath(tool); err != nil {
			return err
		}
	}
	h, err := open(1)
	if err == nil {
		err = errors.Join(h.HealAll(), h.On(0, func() error { return nil }))
	}
	if h != nil {
		err = errors.Join(err, h.destroy())
	}
	return err
})

// Add makes one more host, with an address that no host of this net ever had,
// and gives its number.
func (h *Net) Add() (int, proc.Host, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := len(h.mu.alive)
	if i >= maxHosts {
		return 0, proc.Host{}, fmt.Errorf("a net has room for %d hosts", maxHosts)
	}
	h.mu.alive = append(h.mu.alive, true)
	ns, port := h.subnet.host(i), h.subnet.host(i)
	for _, args := range [][]string{
		{"netns", "add", ns},
		{"link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", ns},
		{"link", "set", port, "addrgenmode", "none", "master", h.subnet.name(), "up"},
		// The hardware address follows from the IP address: whoever remembers
		// one from an earlier net is still right.
		{"-n", ns, "link", "set", "eth0", "address", h.subnet.macAddr(i), "addrgenmode", "none", "up"},
		{"-n", ns, "addr", "add", h.subnet.addr(i) + prefix, "dev", "eth0"},
		{"-n", ns, "link", "set", "lo", "up"},
	} {
		if err := ip(args...); err != nil {
			return 0, proc.Host{}, err
		}
	}
	return i, proc.Host{IP: h.subnet.addr(i), Prefix: []string{"ip", "netns", "exec", ns}}, nil
}

// Remove takes a host away for good, as a machine that is carried out of the
// room. Its processes should have ended. Faults that name it go on for others.
func (h *Net) Remove(i int) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.knownLocked(i); err != nil || i == Machine {
		return err
	}
	h.mu.alive[i] = false
	return errors.Join(h.applyLocked(), ip("link", "del", h.subnet.host(i)), ip("netns", "del", h.subnet.host(i)))
}

// knownLocked refuses numbers that no host has.
func (h *Net) knownLocked(hosts ...int) error {
	for _, i := range hosts {
		if i != Machine && (i < 0 || i >= len(h.mu.alive) || !h.mu.alive[i]) {
			return fmt.Errorf("there is no host %d", i)
		}
	}
	return nil
}

// end heals and removes everything.
func (h *Net) destroy() error {
	healed := h.HealAll()
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range h.mu.alive {
		h.mu.alive[i] = false
	}
	return errors.Join(healed, h.subnet.remove(), h.subnet.release())
}

func ip(args ...string) error { return run("", "ip", args...) }

// run runs a tool of the system and gives what it complained about.
func run(input, tool string, args ...string) error {
	cmd := exec.Command(tool, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", tool, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
