package hosts

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// The range for measuring network devices (RFC 2544) is cut into nets of 1,022
// addresses. Net 7 is 198.18.28.0/22; its bridge and its rules are called qn7,
// its host 3 qn7-3, namespace and port alike.
const (
	nets     = 128
	maxHosts = 1000
	prefix   = "/22"
	locks    = "/run/lock/quorate"
)

// A subnet belongs to whoever holds the lock of its file. The kernel lets go of
// it when the process ends, however that happens.
type subnet struct {
	number int
	lock   *os.File
}

var errTaken = errors.New("taken")

// claim finds a subnet that nobody has. Each process begins to look somewhere
// else, so that they seldom meet.
func claim() (*subnet, error) {
	for i := range nets {
		s, err := lockSubnet((os.Getpid() + i) % nets)
		if errors.Is(err, errTaken) {
			continue
		}
		if err != nil {
			return nil, err
		}
		return s, s.remove() // of somebody who was killed
	}
	return nil, fmt.Errorf("all %d subnets are taken: see %s", nets, locks)
}

func lockSubnet(number int) (*subnet, error) {
	if err := os.MkdirAll(locks, 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(locks, fmt.Sprintf("net%d", number)), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, errTaken
		}
		return nil, fmt.Errorf("lock subnet %d: %w", number, err)
	}
	return &subnet{number: number, lock: f}, nil
}

func (s *subnet) release() error { return s.lock.Close() }

// sweep removes what processes left behind that were killed. It is no harm if
// that fails: the subnet is cleaned again by who claims it.
func removeStale() {
	left, _ := filepath.Glob("/sys/class/net/qn*")
	spaces, _ := filepath.Glob("/run/netns/qn*")
	for _, path := range append(left, spaces...) {
		var number int
		if _, err := fmt.Sscanf(filepath.Base(path), "qn%d", &number); err != nil {
			continue
		}
		if s, err := lockSubnet(number); err == nil {
			_ = s.remove()
			_ = s.release()
		}
	}
}

func (s *subnet) name() string      { return fmt.Sprintf("qn%d", s.number) }
func (s *subnet) host(i int) string { return fmt.Sprintf("qn%d-%d", s.number, i) }

// at gives the n-th address of the subnet, from 1.
func (s *subnet) at(n int) string {
	n += s.number << 10
	return netip.AddrFrom4([4]byte{198, byte(18 + n>>16), byte(n >> 8), byte(n)}).String()
}

func (s *subnet) addr(i int) string { return s.at(i + 1) }
func (s *subnet) machine() string   { return s.at(1022) }

// hardware gives the hardware address that belongs to host i.
func (s *subnet) macAddr(i int) string {
	return fmt.Sprintf("02:71:6e:%02x:%02x:%02x", s.number, (i+1)>>8&0xff, (i+1)&0xff)
}

// bridge makes the bridge. Without an address of its own a bridge takes that of
// one of its ports, and another one when ports come and go.
func (s *subnet) bridge() error {
	return errors.Join(
		ip("link", "add", s.name(), "address", s.macAddr(Machine), "type", "bridge", "mcast_snooping", "0"),
		ip("link", "set", s.name(), "addrgenmode", "none", "up"),
		ip("addr", "add", s.machine()+prefix, "dev", s.name()))
}

// remove removes whatever has the subnet's names. Ports go before their
// namespaces: the kernel takes its time with what is in a namespace, and the
// names must be free at once.
func (s *subnet) remove() error {
	var errs []error
	links, _ := filepath.Glob("/sys/class/net/" + s.name() + "*")
	for _, path := range links {
		if name := filepath.Base(path); s.owns(name) {
			errs = append(errs, ip("link", "del", name))
		}
	}
	spaces, _ := filepath.Glob("/run/netns/" + s.name() + "*")
	for _, path := range spaces {
		if name := filepath.Base(path); s.owns(name) {
			errs = append(errs, ip("netns", "del", name))
		}
	}
	if run("", "nft", "list", "table", "bridge", s.name()) == nil {
		errs = append(errs, run("", "nft", "delete", "table", "bridge", s.name()))
	}
	return errors.Join(errs...)
}

func (s *subnet) owns(name string) bool {
	return name == s.name() || strings.HasPrefix(name, s.name()+"-")
}
