package replica

import (
	"github.com/quorate/quorate/internal/storedir"
	"github.com/quorate/quorate/replica/seat"
)

// openIdentity loads or creates the identity of this directory and durably increases its
// incarnation, so that every start is distinguishable [S8].
func (n *Node) openIdentity() error {
	ident, err := seat.LoadIdentity(n.fs, n.cfg.Dir)
	if isNotExist(err) {
		ident, err = seat.NewIdentity(n.cfg.Seat), nil
		if aerr := n.moveAside(storedir.Log); aerr != nil { // any existing log belongs to another identity
			return aerr
		}
	}
	if err != nil {
		return err
	}
	ident.Begin()
	ident.Seat = n.cfg.Seat
	return n.saveIdentity(ident)
}

// saveIdentity makes an identity durable and then adopts it.
func (n *Node) saveIdentity(ident seat.Identity) error {
	if err := ident.Save(n.fs, n.cfg.Dir); err != nil {
		return err
	}
	n.self.mu.Lock()
	n.self.identity = ident
	n.self.mu.Unlock()
	return nil
}
