package replica

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/replica/link"
)

const (
	// halfPatience is how long only one of two nodes reaches the other before a
	// member is dialed where it says that it listens; as long again, and it is told.
	oneWayDelay = 2 * time.Second
	// mostBack bounds the addresses that are dialed though no configuration has them.
	maxLearnedAddrs = 16
)

// reach is about nodes that are not linked as they should be: connections in one
// direction only, and lists of nodes that differ.
type peerCheck struct {
	oneWay map[ID]oneWayPeer
	warned map[string]bool // warnings that were given
}

type oneWayPeer struct {
	since  time.Duration // link.Now()
	warned bool
}

// SetAddresses says where to look for the other nodes.
func (n *Node) SetAddresses(addrs []string) {
	n.mu.Lock()
	n.mu.addrs = slices.Clone(addrs)
	all := append(slices.Clone(addrs), n.mu.learnedAddrs...)
	n.mu.Unlock()
	n.mesh.SetPeers(all)
}

// halves looks at peers with a connection in one direction only. A member of this
// cluster may have moved, or be missing in this node's list: it is dialed where it
// says that it listens. What does not end by that is for a person.
func (l *loop) checkOneWay() {
	n, now, seen := l.n, link.Now(), make(map[ID]oneWayPeer)
	look := func(p link.Hello, text string) {
		h, ok := l.peerCheck.oneWay[p.ID]
		if !ok {
			h.since = now
		}
		if age := now - h.since; age >= 2*oneWayDelay && !h.warned {
			h.warned = true
			n.log.Warn(text, "node", p.Seat, "address", p.Address, "own", n.address)
		}
		seen[p.ID] = h
	}
	in, out := n.mesh.Half()
	for _, p := range in {
		if h, ok := l.peerCheck.oneWay[p.ID]; ok && now-h.since >= oneWayDelay && p.Cluster != [16]byte{} && p.Cluster == n.self.get().Cluster {
			n.dialBack(p.Address)
		}
		if n.dials(p.Address) {
			look(p, "A node connects to this one and cannot be reached from here: look at its address, and at firewalls")
		} else {
			look(p, "A node connects to this one and is not in this node's list: give all nodes the same one")
		}
	}
	for _, p := range out {
		look(p, "A node is reached and does not connect to this one: either its list lacks this node, or it cannot reach it at this node's own address")
	}
	l.peerCheck.oneWay = seen
}

func (n *Node) dials(addr string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Contains(n.mu.addrs, addr) || slices.Contains(n.mu.learnedAddrs, addr)
}

func (n *Node) dialBack(addr string) {
	if addr == "" || n.dials(addr) {
		return
	}
	n.mu.Lock()
	n.mu.learnedAddrs = append(n.mu.learnedAddrs, addr)
	if len(n.mu.learnedAddrs) > maxLearnedAddrs {
		n.mu.learnedAddrs = slices.Delete(n.mu.learnedAddrs, 0, 1)
	}
	addrs := n.mu.addrs
	n.mu.Unlock()
	n.log.Info("A member of this cluster is not where it was, or not in the list, and is dialed where it says that it is", "address", addr)
	n.SetAddresses(addrs)
}

// introduce tells a peer what has to be the same in the configuration of all nodes.
func (n *Node) sendConfig(to ID) {
	if n.cfg.Broker != "" {
		n.mesh.Send(to, link.Bulk, append([]byte{kindBroker}, n.cfg.Broker...))
	}
	if len(n.cfg.Names) > 0 {
		n.mesh.Send(to, link.Bulk, append([]byte{kindList}, strings.Join(n.cfg.Names, ",")...))
	}
}

// heardList compares a peer's list of nodes with this node's. With names that
// differ, nodes that are linked do not recognise each other.
func (l *loop) checkPeerList(id ID, list string) {
	own := l.n.cfg.Names
	if len(own) == 0 || sameNames(own, strings.Split(list, ",")) {
		return
	}
	seat := l.n.seatOf(id)
	l.warnOnce(fmt.Sprintf("Node %s has another list of nodes (peers) than this one: %s there, %s here. Write the same on all nodes", seat, list, strings.Join(own, ",")))
}

// heardBroker compares the names of the brokers. Clients see the master's, and at
// ZooKeeper nodes of another name are another cluster.
func (l *loop) checkBrokerName(id ID, name string) {
	if own := l.n.cfg.Broker; own != "" && own != name {
		l.warnOnce(fmt.Sprintf("Node %s has brokerName %q, and this one %q. Write the same on all nodes", l.n.seatOf(id), name, own))
	}
}

// heardSeat looks whether a peer was started for this node's place, as with a
// configuration that was copied as it was.
func (l *loop) checkSeatName(p link.Hello) {
	if p.Seat != "" && strings.EqualFold(p.Seat, l.n.cfg.Seat) {
		l.warnOnce(fmt.Sprintf("The node at %s says that it is %s, as this one does. Give each its own self (--self), or hostname and bind", p.Address, p.Seat))
	}
}

// warnOnce logs a warning that was not given before.
func (l *loop) warnOnce(text string) {
	if !l.peerCheck.warned[text] && len(l.peerCheck.warned) < 1000 {
		if l.peerCheck.warned == nil {
			l.peerCheck.warned = make(map[string]bool)
		}
		l.peerCheck.warned[text] = true
		l.n.log.Warn(text)
	}
}

// sameNames reports whether two lists have the same names in any order. Host names
// are the same in capitals.
func sameNames(a, b []string) bool {
	norm := func(names []string) []string {
		out := make([]string, 0, len(names))
		for _, s := range names {
			out = append(out, strings.ToLower(strings.TrimSpace(s)))
		}
		slices.Sort(out)
		return out
	}
	return slices.Equal(norm(a), norm(b))
}
