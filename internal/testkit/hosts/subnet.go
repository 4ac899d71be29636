package hosts

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// The address range for network benchmarks (RFC 2544) is divided into subnets of 1,022 addresses.
// For example, subnet 7 is 198.18.28.0/22. Its bridge and its nftables table are named qn7. The
// namespace and the port of its host 3 are both named qn7-3.
const (
	nets     = 128
	maxHosts = 1000
	prefix   = "/22"
	locks    = "/run/lock/quorate"
)

// A subnet is owned by the process that holds the lock on its file. The kernel releases the lock
// when the process exits for any reason.
type subnet struct {
	number int
	lock   *os.File
}

var errTaken = errors.New("taken")

// claim locks an unused subnet. The search starts at an offset derived from the process id, so that
// processes rarely contend.
func claim() (*subnet, error) {
	for i := range nets {
		s, err := lockSubnet((os.Getpid() + i) % nets)
		if errors.Is(err, errTaken) {
			continue
		}
		if err != nil {
			return nil, err
		}
		return s, s.remove() // clean up after a previous owner that was killed
	}
	return nil, fmt.Errorf("all %d subnets are in use: see %s", nets, locks)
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

// removeStale removes the networks left behind by killed processes. Failures are ignored because
// claim cleans a subnet again.
func removeStale() {
	spaces, _ := filepath.Glob("/run/netns/qn*")
	for _, path := range append(interfaceNames(), spaces...) {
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

// interfaceNames lists the interfaces of this process's network namespace. /sys/class/net may belong
// to another namespace.
func interfaceNames() (names []string) {
	all, _ := net.Interfaces() // an interface that is missed here makes its next creation fail
	for _, i := range all {
		names = append(names, i.Name)
	}
	return names
}

func (s *subnet) name() string      { return fmt.Sprintf("qn%d", s.number) }
func (s *subnet) host(i int) string { return fmt.Sprintf("qn%d-%d", s.number, i) }

// at returns the n-th address of the subnet, counting from 1.
func (s *subnet) at(n int) string {
	n += s.number << 10
	return netip.AddrFrom4([4]byte{198, byte(18 + n>>16), byte(n >> 8), byte(n)}).String()
}

func (s *subnet) addr(i int) string { return s.at(i + 1) }
func (s *subnet) machine() string   { return s.at(1022) }

// macAddr returns the MAC address of host i.
func (s *subnet) macAddr(i int) string {
	return fmt.Sprintf("02:71:6e:%02x:%02x:%02x", s.number, (i+1)>>8&0xff, (i+1)&0xff)
}

// bridge creates the bridge with a fixed MAC address. Otherwise the bridge would use the address of
// one of its ports, and change it as ports are added and removed.
func (s *subnet) bridge() error {
	return errors.Join(
		ip("link", "add", s.name(), "address", s.macAddr(Machine), "type", "bridge", "mcast_snooping", "0"),
		ip("link", "set", s.name(), "addrgenmode", "none", "up"),
		ip("addr", "add", s.machine()+prefix, "dev", s.name()))
}

// remove deletes the subnet's interfaces, namespaces and nftables table. It deletes the ports
// before their namespaces, because the kernel destroys the contents of a namespace asynchronously
// and the names must be free immediately.
func (s *subnet) remove() error {
	var errs []error
	for _, name := range interfaceNames() {
		if s.owns(name) {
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
