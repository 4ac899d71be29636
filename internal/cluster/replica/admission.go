package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/security/nodekey"
)

// A node links only with peers that its cluster trusts. Everything that a node can do to another one
// needs a link or a stream, so this one check withholds data, votes and management access.

// ErrOpen means that the cluster has not pinned its members' keys, so that it admits every node.
var ErrOpen = errors.New("the cluster admits nodes without an approval until all its members run this release and are connected")

// maxApplicants limits the refused keys, and the refused keyless nodes, that a node remembers.
const maxApplicants = 16

// An Applicant is a node that this node has recently refused because its key is unknown.
type Applicant struct {
	MemberName, Address string
	Key                 nodekey.Public
}

// openTrust loads the latest table with a Trust that this node has seen. The state may be older than
// the log, and a damaged node has no state, but neither node may admit more peers for that reason.
func (n *Node) openTrust() error {
	b, err := n.readMeta(fileTrust)
	if err != nil && !errors.Is(err, errDamaged) {
		return err
	}
	saved, _ := membership.Decode(b)
	if hasData := n.self.get().Cluster != [16]byte{} || n.hasOrphanedState(); hasData && saved != nil {
		n.trusted.Store(saved)
	}
	return nil
}

// trust makes this node admit peers by t, unless it knows a later table. It is safe for concurrent use.
func (n *Node) trust(t *membership.Table) {
	if t == nil || t.Trust == nil {
		return
	}
	for stored := false; !stored; {
		old := n.trusted.Load()
		if old != nil && old.Cluster == t.Cluster && old.Version >= t.Version {
			return
		}
		stored = n.trusted.CompareAndSwap(old, t)
	}
	n.writer.push(writeTask{call: n.saveTrust})
	if n.mesh != nil {
		n.mesh.UpdateSelf()
		n.mesh.Review()
	}
}

// trustTable makes this node admit peers by the applied table.
func (l *loop) trustTable() {
	t := l.table
	if l.recoveryPending { // the version is provisional; see tableAfter
		t = &membership.Table{Cluster: t.Cluster, Replicas: t.Replicas, Members: t.Members, Trust: t.Trust}
	}
	l.n.trust(t)
}

// saveTrust saves the table that openTrust loads. After an error, the node relies on its state.
func (n *Node) saveTrust() error {
	t := n.trusted.Load()
	if t == nil {
		return n.removeMeta(fileTrust)
	}
	if err := n.writeMeta(fileTrust, t.Append(nil)); err != nil {
		n.log.Warn("Cannot save the keys of the cluster's members", "error", err)
	}
	return nil
}

// papers returns what this node shows its peers in a handshake.
func (n *Node) papers() link.Papers {
	t := n.trusted.Load()
	if t == nil {
		return link.Papers{}
	}
	return link.Papers{Secret: t.Trust.Secret, Vouchers: t.Trust.EncodedVouchers()}
}

// HasPins reports whether this node admits only known keys.
func (n *Node) HasPins() bool { return n.trusted.Load() != nil }

// trusts reports whether a peer may have a link. A node without a Trust has nothing to check a peer
// against: it is empty, or its cluster has not pinned its first keys yet.
func (n *Node) trusts(p link.Proof) bool {
	t := n.trusted.Load()
	return t == nil || p.Approved || t.Admits(p.Key, []byte(p.Vouchers))
}

// believes reports whether a peer's claim to belong to a related cluster may stop this node.
func (n *Node) believes(p link.Proof) bool { return p.Kin || n.trusts(p) }

// checkKey returns an error unless a peer may have a link, and remembers a refused key for the operator.
func (n *Node) checkKey(p link.Hello) error {
	if n.trusts(p.Proof) {
		return n.checkSecret(p)
	}
	t := n.trusted.Load()
	if p.Cluster == t.Cluster && t.Member(uint64(p.ID)) == nil {
		return fmt.Errorf("%.100s was replaced or removed while it was down, and the cluster has all its messages: stop it. "+
			"To use that node again, run quorate cluster approve %s on a member", p.MemberName, p.Proof.Key)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	all := n.mu.refusals.applicants
	maps.DeleteFunc(all, func(_ nodekey.Public, r refusal) bool { return !r.current() })
	if _, known := all[p.Proof.Key]; known || len(all) < maxApplicants {
		all[p.Proof.Key] = refusal{peer: p, at: link.Now()}
	}
	if p.Empty && p.Replicas == t.Replicas && t.Trust.Open(time.Now()) {
		return fmt.Errorf("%.100s is new: %s", p.MemberName, wording.BeingAdmitted)
	}
	return fmt.Errorf("the key of %.100s is not approved. If that node belongs to you, compare the key with its own status, and %s%s",
		p.MemberName, wording.ApproveKey, p.Proof.Key)
}

// checkSecret refuses a peer whose store claims to be from this cluster but lacks its secret. An empty
// node trusts anybody, so a stranger may have filled it. A voter may only have missed the secret.
func (n *Node) checkSecret(p link.Hello) error {
	t := n.trusted.Load()
	if t == nil || p.Proof.Kin || p.Proof.Approved {
		return nil
	}
	hasSecret, isVoter := t.Trust.Secret != [32]byte{}, t.Trust.KeyOf(uint64(p.ID)) == p.Proof.Key
	if hasSecret && !isVoter && p.Cluster == t.Cluster {
		return fmt.Errorf("the store of %.100s lacks the secret of this cluster: stop that node, move its store directory away, and start it again", p.MemberName)
	}
	return nil
}

// applicantsLocked returns the hellos of the applicants that are still unknown, sorted by name.
func (n *Node) applicantsLocked() (all []link.Hello) {
	for _, r := range n.mu.refusals.applicants {
		if r.current() && !n.trusts(r.peer.Proof) {
			all = append(all, r.peer)
		}
	}
	slices.SortFunc(all, func(a, b link.Hello) int {
		return cmp.Or(cmp.Compare(a.MemberName, b.MemberName), cmp.Compare(a.ID, b.ID))
	})
	return all
}

// applicantPeers lists the applicants for package membership.
func (n *Node) applicantPeers() (all []membership.Peer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.applicantsLocked() {
		all = append(all, membership.Peer{ID: uint64(p.ID), MemberName: p.MemberName, Key: p.Proof.Key, Empty: p.Empty, Replicas: p.Replicas})
	}
	return all
}

// addAdmissionLocked adds the keys and the applicants to s. It also finds out whether the others refuse this node's key.
func (n *Node) addAdmissionLocked(s *Status) {
	s.Key = n.key.Public()
	if t := n.trusted.Load(); t != nil {
		for _, p := range t.Trust.Pins {
			s.Keys = append(s.Keys, p.Key)
		}
	}
	for _, p := range n.applicantsLocked() {
		s.Applicants = append(s.Applicants, Applicant{MemberName: p.MemberName, Address: p.Address, Key: p.Proof.Key})
	}
	maps.DeleteFunc(s.NoLinks, func(_, reason string) bool {
		ownKey := s.Leader == 0 && strings.HasSuffix(reason, wording.ApproveKey+s.Key.String())
		s.Unapproved = s.Unapproved || ownKey
		return ownKey || strings.HasSuffix(reason, wording.BeingAdmitted)
	})
}

// Approve makes the cluster admit a key, or withdraws the approval of a key that no voter has. Only the
// leader can do so. Approve returns when the change is committed.
func (n *Node) Approve(ctx context.Context, key nodekey.Public, approved bool) error {
	for {
		changed, done := n.Changed(), false
		err := n.do(func(l *loop) (err error) {
			done, err = l.approve(key, approved)
			return err
		})
		if err != nil || done {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// approve reports whether the table has the operator's decision, and otherwise leaves it for decide.
func (l *loop) approve(key nodekey.Public, approved bool) (done bool, err error) {
	if l.leaderTerm == nil {
		return false, ErrNotLeader
	}
	switch trust := l.table.Trust; {
	case trust == nil:
		return false, ErrOpen
	case trust.Has(key) == approved:
		return true, nil
	case approved && len(trust.Pins)+len(l.approvals) >= membership.MaxPins:
		return false, fmt.Errorf("the cluster already has %d keys: withdraw an approval first", membership.MaxPins)
	case !approved && !slices.Contains(trust.Pins, membership.Pin{Key: key}):
		return false, errors.New("a member has this key, which is removed when another node replaces that member")
	}
	l.approvals[key], l.confChanged = approved, true
	return false, nil
}

// pendingApprovals returns the operator's decisions that the table does not have yet.
func (l *loop) pendingApprovals() map[nodekey.Public]bool {
	maps.DeleteFunc(l.approvals, func(key nodekey.Public, approved bool) bool { return l.table.Trust.Has(key) == approved })
	return l.approvals
}
