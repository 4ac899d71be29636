package hosts

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A Fault is one thing that is wrong with a net until it is healed.
type Fault struct {
	net         *Net
	description string
	cut         []direction  // nothing goes this way
	halfOpen    []int        // hosts whose connections end without a word
	lines       map[int]Line // what became of hosts' lines
}

// A way is a direction between two hosts.
type direction struct{ from, to int }

// String says what is wrong, in a few words.
func (f *Fault) String() string { return f.description }

// Heal mends this fault and no other. It may be called twice.
func (f *Fault) Heal() error {
	h := f.net
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.faults = slices.DeleteFunc(h.mu.faults, func(o *Fault) bool { return o == f })
	return h.applyLocked()
}

// HealAll mends every fault, whatever was done. It may be called at any time.
func (h *Net) HealAll() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.faults = nil
	return h.applyLocked()
}

// Partition separates groups of hosts: nobody reaches anybody of another group.
// Hosts that are in no group reach everybody, so Partition([]int{0}, []int{2})
// makes host 1 the only one that sees all.
func (h *Net) Partition(groups ...[]int) (*Fault, error) {
	f := &Fault{description: "partition " + join(groups, " | ")}
	for i, group := range groups {
		for _, other := range groups[i+1:] {
			f.cut = append(append(f.cut, directions(group, other)...), directions(other, group)...)
		}
	}
	return h.add(f)
}

// Middle separates hosts from each other but not from the middle one.
func (h *Net) Middle(middle int, hosts ...int) (*Fault, error) {
	var groups [][]int
	for _, i := range hosts {
		if i != middle {
			groups = append(groups, []int{i})
		}
	}
	return h.Partition(groups...)
}

// Isolate pulls the cable of a host: it reaches nobody, the machine included.
func (h *Net) Isolate(host int) (*Fault, error) {
	others := []int{Machine}
	h.mu.Lock()
	for i, alive := range h.mu.alive {
		if alive && i != host {
			others = append(others, i)
		}
	}
	h.mu.Unlock()
	return h.Partition([]int{host}, others)
}

// OneWay drops what some hosts send to others. The way back is whole.
func (h *Net) OneWay(from, to []int) (*Fault, error) {
	return h.add(&Fault{description: "one way " + join([][]int{from, to}, " -/-> "), cut: directions(from, to)})
}

// HalfOpen drops the packets with which a host ends or refuses connections
// (FIN and RST). When its process dies, whoever was connected goes on believing
// in the connection, even after the next process has started.
func (h *Net) HalfOpen(host int) (*Fault, error) {
	return h.add(&Fault{description: fmt.Sprintf("half open %d", host), halfOpen: []int{host}})
}

// Degrade makes the line of a host slow, unsteady or lossy; see Line. Of several
// such faults of a host the latest counts.
func (h *Net) Degrade(host int, l Line) (*Fault, error) {
	if host == Machine {
		return nil, errors.New("the machine itself has no line of its own")
	}
	return h.add(&Fault{description: fmt.Sprintf("line of %d: %v", host, l), lines: map[int]Line{host: l}})
}

// Reset resets every TCP connection between two hosts, on both ends, as a
// firewall does that forgot them. New ones can be made at once.
func (h *Net) Reset(a, b int) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a == Machine {
		a, b = b, a
	}
	if err := h.knownLocked(a, b); err != nil {
		return err
	}
	if a == b {
		return fmt.Errorf("host %d has no connections with itself", a)
	}
	return ip("netns", "exec", h.subnet.host(a), "ss", "-K", "dst", h.addr(b))
}

// add puts a fault in force, or nothing at all.
func (h *Net) add(f *Fault) (*Fault, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f.net = h
	for _, w := range f.cut {
		if err := h.knownLocked(w.from, w.to); err != nil {
			return nil, fmt.Errorf("%v: %w", f, err)
		}
	}
	for i := range f.lines {
		if err := h.knownLocked(i); err != nil {
			return nil, fmt.Errorf("%v: %w", f, err)
		}
	}
	if err := h.knownLocked(f.halfOpen...); err != nil {
		return nil, fmt.Errorf("%v: %w", f, err)
	}
	h.mu.faults = append(h.mu.faults, f)
	if err := h.applyLocked(); err != nil {
		h.mu.faults = h.mu.faults[:len(h.mu.faults)-1]
		return nil, fmt.Errorf("%v: %w", f, errors.Join(err, h.applyLocked()))
	}
	return f, nil
}

// applyLocked makes the net as the faults in force say. All is made anew each
// time, so whatever went wrong before is mended by the next call.
func (h *Net) applyLocked() error {
	lines := map[int]Line{}
	for _, f := range h.mu.faults {
		for i, l := range f.lines {
			if h.mu.alive[i] {
				lines[i] = l
			}
		}
	}
	return errors.Join(h.filterLocked(), h.updateShapersLocked(lines))
}

// filterLocked replaces the rules of the bridge in one step. Every packet
// between two hosts passes them, and ARP does not: a host that is cut off
// is not unknown, it only does not answer.
func (h *Net) filterLocked() error {
	var cut, halfOpen []string
	for _, f := range h.mu.faults {
		for _, w := range f.cut {
			cut = append(cut, h.addr(w.from)+" . "+h.addr(w.to))
		}
		for _, i := range f.halfOpen {
			halfOpen = append(halfOpen, h.addr(i))
		}
	}
	var b strings.Builder
	name := h.subnet.name()
	fmt.Fprintf(&b, "table bridge %s {\nchain faults { }\n", name)
	for _, hook := range []string{"forward", "input", "output"} {
		fmt.Fprintf(&b, "chain %s { type filter hook %s priority 0; }\n", hook, hook)
	}
	fmt.Fprintf(&b, "}\nflush table bridge %s\n", name)
	for _, hook := range []string{"forward", "input", "output"} {
		fmt.Fprintf(&b, "add rule bridge %s %s jump faults\n", name, hook)
	}
	if len(cut) > 0 {
		fmt.Fprintf(&b, "add rule bridge %s faults ip saddr . ip daddr { %s } drop\n", name, unique(cut))
	}
	if len(halfOpen) > 0 {
		fmt.Fprintf(&b, "add rule bridge %s faults ip saddr { %s } tcp flags & (fin|rst) != 0 drop\n", name, unique(halfOpen))
	}
	return run(b.String(), "nft", "-f", "-")
}

func (h *Net) addr(i int) string {
	if i == Machine {
		return h.Bridge
	}
	return h.subnet.addr(i)
}

func unique(list []string) string {
	slices.Sort(list)
	return strings.Join(slices.Compact(list), ", ")
}

// ways gives every way from one group to another.
func directions(from, to []int) []direction {
	var all []direction
	for _, a := range from {
		for _, b := range to {
			all = append(all, direction{a, b})
		}
	}
	return all
}

func join(groups [][]int, between string) string {
	var words []string
	for _, g := range groups {
		words = append(words, strings.ReplaceAll(fmt.Sprint(g), "-1", "machine"))
	}
	return strings.Join(words, between)
}
