package hosts

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A Line says how bad the line between a host and the bridge is, in each
// direction. The kernel's netem would do this and is missing in many kernels, so
// the packets pass through the test's process. The zero value is a good line.
type Line struct {
	Delay  time.Duration // of each packet
	Jitter time.Duration // at most so much more, at random; packets keep their order
	Loss   float64       // share of packets that vanish, 0 to 1
	Rate   int           // bytes a second; 0: no limit. Who waits for half a second is dropped
	With   []int         // only what goes to these hosts and comes from them; nil: all
}

// buffer is how long a packet may wait for its turn on a line with a rate.
const maxQueueDelay = 500 * time.Millisecond

func (l Line) String() string {
	s := fmt.Sprintf("delay %v+%v, loss %.0f %%, rate %d B/s", l.Delay, l.Jitter, l.Loss*100, l.Rate)
	if l.With != nil {
		s += " with " + join([][]int{l.With}, "")
	}
	return s
}

// A wire is a line under repair: the host's port is taken to a bridge of its
// own, and two taps carry the packets between that and the bridge of the net.
//
//	eth0 ═ port ═ [own bridge] ═ near ─ this process ─ far ═ [the net's bridge]
//
// A tap has no offloading, so the kernel hands over whole packets of the wire's
// size with correct checksums.
type shaper struct {
	near, far *os.File
	rule      atomic.Pointer[rule]
	workers   sync.WaitGroup
	closed    chan struct{}
}

// rule is a Line whose hosts are addresses.
type rule struct {
	Line
	with map[[4]byte]bool
}

// wireLocked makes the wires that are needed, changes those that are there and
// removes the others.
func (h *Net) updateShapersLocked(lines map[int]Line) error {
	var errs []error
	for i, w := range h.mu.shapers {
		if _, wanted := lines[i]; !wanted {
			if err := h.removeShaperLocked(i, w); err != nil {
				errs = append(errs, fmt.Errorf("mend the line of host %d: %w", i, err))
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
			errs = append(errs, fmt.Errorf("wire of host %d: %w", i, err))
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

// unwireLocked puts a port back to where it belongs. What is on the wire is lost.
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
	if _, err := os.Stat("/sys/class/net/" + port + "w"); err != nil {
		return nil
	}
	return ip("link", "del", port+"w")
}

// ErrNoLines says that this machine cannot make lines bad.
var ErrNoLines = errors.New("a bad line needs /dev/net/tun")

// tap opens a network interface whose packets this process reads and writes. It
// goes when the file is closed.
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

// A packet leaves at its time.
type packet struct {
	data []byte
	at   time.Time
}

// carry takes packets from one end to the other until the wire is closed.
func (w *shaper) forward(from, to *os.File) {
	queue := make(chan packet, 4096)
	w.workers.Add(1)
	go func() { defer w.workers.Done(); w.deliver(queue, to) }()
	defer close(queue)
	var free, last time.Time // when the line is free, when the last packet leaves
	buf := make([]byte, 1<<16)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		r := w.rule.Load()
		if !r.matches(buf[:n]) {
			_, _ = to.Write(buf[:n]) // a port that is not up yet takes nothing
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
		default: // a buffer that is full drops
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

// concerns tells whether an Ethernet frame is of the hosts whose traffic suffers.
func (r *rule) matches(frame []byte) bool {
	if len(r.with) == 0 {
		return true
	}
	if len(frame) < 34 || frame[12] != 8 || frame[13] != 0 { // not IPv4
		return false
	}
	return r.with[[4]byte(frame[26:30])] || r.with[[4]byte(frame[30:34])]
}
