package replica

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/link"
)

const (
	// oneWayDelay is how long a peer may be connected in only one direction before this node dials
	// the address in the peer's hello. A warning follows after twice this time.
	oneWayDelay = 2 * time.Second
	// maxLearnedAddrs limits the number of dialed addresses that are not in the configuration.
	maxLearnedAddrs = 16
)

// peerCheck detects misconfigured peers: connections in only one direction, and settings that
// differ between nodes.
type peerCheck struct {
	oneWay map[ID]oneWayPeer
	warned map[string]bool // warnings already logged
}

type oneWayPeer struct {
	since  time.Duration // link.Now()
	warned bool
}

// SetAddresses sets the addresses at which this node dials its peers.
func (n *Node) SetAddresses(addrs []string) {
	n.mu.Lock()
	n.mu.addrs = slices.Clone(addrs)
	all := append(slices.Clone(addrs), n.mu.learnedAddrs...)
	n.mu.Unlock()
	n.mesh.SetPeers(all)
}

// checkOneWay handles peers that are connected in only one direction. A member of this cluster may
// have moved or be missing from this node's list, so it is dialed at the address in its hello. If
// the problem persists, checkOneWay logs a warning for the operator.
func (l *loop) checkOneWay() {
	n, now, seen := l.n, link.Now(), make(map[ID]oneWayPeer)
	look := func(p link.Hello, text string) {
		h, ok := l.peerCheck.oneWay[p.ID]
		if !ok {
			h.since = now
		}
		if age := now - h.since; age >= 2*oneWayDelay && !h.warned {
			h.warned = true
			n.log.Warn(text, "node", p.MemberName, "address", p.Address, "own", n.address)
		}
		seen[p.ID] = h
	}
	in, out := n.mesh.Half()
	for _, p := range in {
		if h, ok := l.peerCheck.oneWay[p.ID]; ok && now-h.since >= oneWayDelay && p.Cluster != [16]byte{} && p.Cluster == n.self.get().Cluster {
			n.dialBack(p.Address)
		}
		if n.dials(p.Address) {
			look(p, "A peer connects to this node, but this node cannot reach it: check the peer's address and the firewalls")
		} else {
			look(p, "A peer connects to this node but is not in this node's list of peers: give all nodes the same list")
		}
	}
	for _, p := range out {
		look(p, "This node reaches a peer, but the peer does not connect back: either its list of peers lacks this node, or it cannot reach this node's address")
	}
	l.peerCheck.oneWay = seen
}

// withInboundMembers adds the cluster members that have connected to this empty node in one
// direction, have refused its key, or run too old a release. They prove that a cluster exists. The node does not dial them
// back, because it could join an unrelated cluster that once had a member at this address. n.mu must be held.
func (n *Node) withInboundMembers(peers []PeerStatus) []PeerStatus {
	in, _ := n.mesh.Half()
	maps.DeleteFunc(n.mu.refusals.members, func(_ ID, r refusal) bool { return !r.current() })
	for _, r := range n.mu.refusals.members {
		in = append(in, r.peer)
	}
	for _, r := range n.mu.refusals.keyless {
		if r.current() {
			in = append(in, r.peer)
		}
	}
	for _, hello := range in {
		if p := (&peer{hello: hello}).status(hello.ID); p.Founded {
			peers = append(slices.DeleteFunc(peers, func(old PeerStatus) bool { return old.ID == p.ID }), p)
		}
	}
	return peers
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
	n.log.Info("A cluster member has moved or is not in the list of peers: dialing the address that it advertises", "address", addr)
	n.SetAddresses(addrs)
}

// sendConfig sends a peer the settings that must be the same on all nodes.
func (n *Node) sendConfig(to ID) {
	if n.cfg.Broker != "" {
		n.mesh.Send(to, link.Bulk, append([]byte{kindBroker}, n.cfg.Broker...))
	}
	if len(n.cfg.Names) > 0 {
		n.mesh.Send(to, link.Bulk, append([]byte{kindList}, strings.Join(n.cfg.Names, ",")...))
	}
}

// checkPeerList warns if a peer's list of nodes differs from this node's list. With different names
// in the lists, connected nodes do not recognize each other as members.
func (l *loop) checkPeerList(id ID, list string) {
	own := l.n.cfg.Names
	if len(own) == 0 || sameNames(own, strings.Split(list, ",")) {
		return
	}
	l.warnOnce(fmt.Sprintf("Node %s has a different list of peers: it has %s, and this node has %s. Use the same list on all nodes", l.n.peerName(id), list, strings.Join(own, ",")))
}

// checkBrokerName warns if a peer's broker name differs from this node's. The names must match
// because clients see the name of whichever node is master, and in ZooKeeper a different name means
// a different cluster.
func (l *loop) checkBrokerName(id ID, name string) {
	if own := l.n.cfg.Broker; own != "" && own != name {
		l.warnOnce(fmt.Sprintf("Node %s has brokerName %q, but this node has %q. Use the same name on all nodes", l.n.peerName(id), name, own))
	}
}

// checkMemberName warns if a peer has this node's member name, which happens when a configuration is
// copied unchanged.
func (l *loop) checkMemberName(p link.Hello) {
	if p.MemberName != "" && strings.EqualFold(p.MemberName, l.n.cfg.MemberName) {
		l.warnOnce(fmt.Sprintf("The node at %s has the same name as this node, %s. Give each node its own self (--self), or its own hostname and bind", p.Address, p.MemberName))
	}
}

// warnOnce logs a warning unless the same text has already been logged.
func (l *loop) warnOnce(text string) {
	if !l.peerCheck.warned[text] && len(l.peerCheck.warned) < 1000 {
		if l.peerCheck.warned == nil {
			l.peerCheck.warned = make(map[string]bool)
		}
		l.peerCheck.warned[text] = true
		l.n.log.Warn(text)
	}
}

// sameNames reports whether two lists contain the same names, ignoring order and case.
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
