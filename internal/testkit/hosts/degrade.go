package hosts

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A Line describes the quality of the network link between a host and the bridge. The values apply
// to each direction. Many kernels lack netem, so the test process forwards the packets and applies
// the values itself. The zero value is a perfect link.
type Line struct {
	Delay  time.Duration // added to each packet
	Jitter time.Duration // maximum additional random delay; packets are not reordered
	Loss   float64       // fraction of packets that are dropped, from 0 to 1
	Rate   int           // bytes per second, or 0 for no limit; a packet that would queue for more than 500 ms is dropped
	With   []int         // affect only traffic to and from these hosts; nil means all hosts
}

// maxQueueDelay is how long a packet may queue on a rate-limited link.
const maxQueueDelay = 500 * time.Millisecond

func (l Line) String() string {
	s := fmt.Sprintf("delay %v+%v, loss %.0f %%, rate %d B/s", l.Delay, l.Jitter, l.Loss*100, l.Rate)
	if l.With != nil {
		s += " with " + join([][]int{l.With}, "")
	}
	return s
}

// A shaper applies a Line to a host's traffic. The host's port is moved to a separate bridge, and
// two tap devices carry the packets between that bridge and the network's bridge.
//
//	eth0 ═ port ═ [separate bridge] ═ near ─ this process ─ far ═ [network's bridge]
//
// A tap device has no offloading, so the kernel delivers complete packets that fit the MTU and have
// correct checksums.
type shaper struct {
	near, far *os.File
	rule      atomic.Pointer[rule]
	workers   sync.WaitGroup
	closed    chan struct{}
}

// A rule is a Line whose With field is resolved to IP addresses.
type rule struct {
	Line
	with map[[4]byte]bool
}

// updateShapersLocked creates, updates and removes shapers so that they match lines.
func (h *Net) updateShapersLocked(lines map[int]Line) error {
	var errs []error
	for i, w := range h.mu.shapers {
		if _, wanted := lines[i]; !wanted {
			if err := h.removeShaperLocked(i, w); err != nil {
				errs = append(errs, fmt.Errorf("restore the link of host %d: %w", i, err))
				continue
			}
			delete(h.mu.shapers, i)
		}
	}
	for i, l := range lines {
		r := &rule{Line: l, with: map[[4]byte]bool{}}
		for _, o := range l.With {
			r.with[netip.MustParseAddr(h.addr(o)).As4()] = true
		}
		if w := h.mu.shapers[i]; w != nil {
			w.rule.Store(r)
			continue
		}
		w, err := h.addShaperLocked(i, r)
		if err != nil {
			errs = append(errs, fmt.Errorf("degrade the link of host %d: %w", i, err))
			continue
		}
		h.mu.shapers[i] = w
	}
	return errors.Join(errs...)
}

func (h *Net) addShaperLocked(i int, r *rule) (*shaper, error) {
	port := h.subnet.host(i)
	near, err := tap(port + "n")
	if err != nil {
		return nil, err
	}
	far, err := tap(port + "f")
	if err != nil {
		near.Close()
		return nil, err
	}
	w := &shaper{near: near, far: far, closed: make(chan struct{})}
	w.rule.Store(r)
	for _, args := range [][]string{
		{"link", "add", port + "w", "type", "bridge", "mcast_snooping", "0"},
		{"link", "set", port + "w", "addrgenmode", "none", "up"},
		{"link", "set", port + "n", "addrgenmode", "none", "master", port + "w", "up"},
		{"link", "set", port + "f", "addrgenmode", "none", "master", h.subnet.name(), "up"},
		{"link", "set", port, "master", port + "w"},
	} {
		if err := ip(args...); err != nil {
			return nil, errors.Join(err, h.removeShaperLocked(i, w))
		}
	}
	w.workers.Add(2)
	go func() { defer w.workers.Done(); w.forward(near, far) }()
	go func() { defer w.workers.Done(); w.forward(far, near) }()
	return w, nil
}

// removeShaperLocked moves a host's port back to the network's bridge. Packets queued in the shaper
// are lost.
func (h *Net) removeShaperLocked(i int, w *shaper) error {
	port := h.subnet.host(i)
	if h.mu.alive[i] {
		if err := ip("link", "set", port, "master", h.subnet.name()); err != nil {
			return err
		}
	}
	select {
	case <-w.closed:
	default:
		close(w.closed)
	}
	w.near.Close()
	w.far.Close()
	w.workers.Wait()
	if !slices.Contains(interfaceNames(), port+"w") {
		return nil
	}
	return ip("link", "del", port+"w")
}

// ErrNoLines means that this machine cannot degrade network links.
var ErrNoLines = errors.New("degrading a link requires /dev/net/tun")

// tap creates a network interface whose packets this process reads and writes. Closing the file
// removes the interface.
func tap(name string) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoLines, err)
	}
	req, err := unix.NewIfreq(name)
	if err == nil {
		req.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, req)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("tap %s: %w", name, err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// A packet is a queued Ethernet frame and the time at which it is to be delivered.
type packet struct {
	data []byte
	at   time.Time
}

// forward copies packets in one direction until the shaper is closed.
func (w *shaper) forward(from, to *os.File) {
	queue := make(chan packet, 4096)
	w.workers.Add(1)
	go func() { defer w.workers.Done(); w.deliver(queue, to) }()
	defer close(queue)
	var free, last time.Time // when the link becomes free, and when the last queued packet is due
	buf := make([]byte, 1<<16)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		r := w.rule.Load()
		if !r.matches(buf[:n]) {
			_, _ = to.Write(buf[:n]) // fails if the port is not up yet
			continue
		}
		if r.Loss > 0 && rand.Float64() < r.Loss {
			continue
		}
		now := time.Now()
		at := now
		if r.Rate > 0 {
			if free.Sub(now) > maxQueueDelay {
				continue
			}
			if free.Before(now) {
				free = now
			}
			free = free.Add(time.Duration(n) * time.Second / time.Duration(r.Rate))
			at = free
		}
		at = at.Add(r.Delay)
		if r.Jitter > 0 {
			at = at.Add(rand.N(r.Jitter))
		}
		if at.Before(last) {
			at = last
		}
		last = at
		select {
		case queue <- packet{append([]byte(nil), buf[:n]...), at}:
		default: // the queue is full: drop the packet
		}
	}
}

func (w *shaper) deliver(queue <-chan packet, to *os.File) {
	wait := time.NewTimer(0)
	defer wait.Stop()
	for p := range queue {
		wait.Reset(time.Until(p.at))
		select {
		case <-wait.C:
			_, _ = to.Write(p.data)
		case <-w.closed:
			return
		}
	}
}

// matches reports whether the rule applies to an Ethernet frame.
func (r *rule) matches(frame []byte) bool {
	if len(r.with) == 0 {
		return true
	}
	if len(frame) < 34 || frame[12] != 8 || frame[13] != 0 { // not IPv4
		return false
	}
	return r.with[[4]byte(frame[26:30])] || r.with[[4]byte(frame[30:34])]
}
