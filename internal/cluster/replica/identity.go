package replica

import (
	"errors"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// loadIdentity reads the identity. If the file is damaged or missing, it returns the copy in the
// watermark m, if there is one, together with the error.
func (n *Node) loadIdentity(m watermark) (membership.Identity, error) {
	ident, err := membership.LoadIdentity(n.fs, n.cfg.Dir)
	if identityLost(err) {
		ident = membership.Identity{ID: m.ID, Cluster: m.Cluster, Incarnation: m.Incarnation}
		for i := range ident.Before {
			ident.Before[i] = m.Incarnation // with a full list, peers accept any earlier incarnation
		}
	}
	return ident, err
}

func identityLost(err error) bool {
	return isNotExist(err) || isUnreadable(err) || errors.Is(err, membership.ErrIdentity) && !errors.Is(err, errors.ErrUnsupported)
}

// openIdentity loads, restores or creates the identity of this directory and durably increases its
// incarnation, so that every start is distinguishable [S8]. It returns the watermark as the last run
// left it, or the zero value if the identity has none.
func (n *Node) openIdentity() (watermark, error) {
	m, err := n.readWatermark()
	if err != nil && !errors.Is(err, errDamaged) {
		return m, err
	}
	ident, err := n.loadIdentity(m)
	switch {
	case err == nil:
	case !identityLost(err):
		return m, err
	case ident.ID != 0:
		n.log.Warn("Restoring the damaged or missing identity from its copy", "error", err)
	default:
		if !isNotExist(err) {
			n.log.Error("The identity is damaged and has no copy: this node keeps its files and takes a new identity", "error", err)
		}
		ident = membership.NewIdentity(n.cfg.MemberName)
		if err := n.moveLogAside(); err != nil { // any existing log belongs to another identity
			return m, err
		}
	}
	if m.ID != ident.ID {
		m = watermark{}
	}
	m.Stopped = m.Stopped && m.Incarnation == ident.Incarnation // a start without a watermark may have followed
	n.mark.update(func(w *watermark) { *w = m })
	ident.Begin()
	ident.MemberName = n.cfg.MemberName
	if err := n.saveIdentity(ident); err != nil || !m.Stopped {
		return m, err
	}
	return m, n.mark.save() // the stop counts until beginWatermark, in case this start fails
}

// saveIdentity makes an identity durable and then adopts it. Its copy becomes durable with the next
// watermark.
func (n *Node) saveIdentity(ident membership.Identity) error {
	if err := ident.Save(n.fs, n.cfg.Dir); err != nil {
		return err
	}
	n.self.mu.Lock()
	n.self.identity = ident
	n.self.mu.Unlock()
	n.mark.update(func(m *watermark) {
		if m.ID != ident.ID {
			*m = watermark{}
		}
		m.ID, m.Cluster, m.Incarnation = ident.ID, ident.Cluster, ident.Incarnation
	})
	return nil
}
