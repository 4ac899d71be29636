package edge

import (
	"cmp"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

// The master holds the will of a relayed connection. The edge keeps a copy for the next master.

// A savedWill is the state of a connection's will on an edge. Edge.mu guards it.
type savedWill struct {
	saved   *relaywire.Will // nil unless a master has accepted the will
	revoked bool
}

func (c *line) SetWill(w *broker.Will, continues bool) error {
	if err := cmp.Or(c.Usable("set a will"), c.CheckWill(w)); err != nil {
		return err
	}
	var wire *relaywire.Will
	if w != nil {
		wire = &relaywire.Will{Message: relaywire.NewMessage(w.Message), Delay: w.Delay}
	}
	ec := c.ec
	_, err := c.askAndRecord(relaywire.CallSetWill, relaywire.PairOf(wire, continues), func(relaywire.None) {
		if ec.hadWill = ec.hadWill || wire != nil; !ec.will.revoked {
			ec.will.saved = wire
		}
	})
	return err
}

func (c *line) RevokeWill() {
	ec := c.ec
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	if !ec.closing && !ec.will.revoked {
		ec.will = savedWill{revoked: true}
		ec.repeatRevocation()
	}
}

// repeatRevocation reports a revoked will to the master, whose SetWill may be yet to come. Edge.mu is
// held.
func (ec *connection) repeatRevocation() {
	if ec.will.revoked {
		ec.report(relaywire.CallRevokeWill, 0, relaywire.None{})
	}
}

func (c *line) LimitWillDelay(d time.Duration) {
	ec := c.ec
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	if w := ec.will.saved; w != nil && !ec.closing && d < w.Delay {
		w.Delay = d
		ec.report(relaywire.CallLimitWillDelay, 0, d)
	}
}

// willToResume returns the will that a new master must hold. There is none if the previous master
// may have published it, because the client may have sent newer messages since. Edge.mu is held.
func (ec *connection) willToResume(mayBeClosed bool) *relaywire.Will {
	if mayBeClosed || ec.released {
		return nil
	}
	return ec.will.saved
}
