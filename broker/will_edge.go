package broker

import (
	"time"

	"github.com/quorate/quorate/message"
)

// The master holds the will of a relayed connection. The edge keeps a copy for the next master.

// A wireWill is a Will on a relay stream.
type wireWill struct {
	Message *wireMessage
	Delay   time.Duration
}

// will returns nil if w is nil.
func (w *wireWill) will() (*Will, error) {
	if w == nil {
		return nil, nil
	}
	m, err := w.Message.message()
	return &Will{m, w.Delay}, err
}

// An edgeWill is the state of a connection's will on an edge. Edge.mu guards it.
type edgeWill struct {
	saved   *wireWill // nil unless a master has accepted the will
	revoked bool
}

func (c *Conn) edgeSetWill(w *Will, continues bool) error {
	var wire *wireWill
	if w != nil {
		wire = &wireWill{toWireMessage(w.Message), w.Delay}
	}
	ec := c.edge
	q := c.newCall("SetWill", pair[*wireWill, bool]{wire, continues}, 0)
	q.update = func(a *answer) {
		if a.err == nil && !ec.will.revoked {
			ec.will.saved = wire
		}
	}
	_, err := awaitCall[none](q)
	return err
}

func (ec *edgeConn) revokeWill() {
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	if !ec.closing && !ec.will.revoked {
		ec.will = edgeWill{revoked: true}
		ec.repeatRevocation()
	}
}

// repeatRevocation reports a revoked will to the master, whose SetWill may be yet to come. Edge.mu is
// held.
func (ec *edgeConn) repeatRevocation() {
	if ec.will.revoked {
		ec.e.report(ec, wireRequest{kind: requestCall, text: "RevokeWill", value: encodeValue(none{})})
	}
}

func (ec *edgeConn) limitWillDelay(d time.Duration) {
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	if w := ec.will.saved; w != nil && !ec.closing && d < w.Delay {
		w.Delay = d
		ec.e.report(ec, wireRequest{kind: requestCall, text: "LimitWillDelay", value: encodeValue(d)})
	}
}

// willToResume returns the will that a new master must hold. There is none if the previous master
// may have published it, because the client may have sent newer messages since. Edge.mu is held.
func (ec *edgeConn) willToResume(mayBeClosed bool) *wireWill {
	if mayBeClosed || ec.released {
		return nil
	}
	return ec.will.saved
}

func (q *relayRequest) callOnWill(c *Conn) bool {
	switch q.text {
	case "SetWill":
		serveCheck(q, func(a pair[*wireWill, bool]) error {
			w, err := a.A.will()
			if err != nil {
				return err
			}
			return c.SetWill(w, a.B)
		})
	case "RevokeWill":
		serveAction(q, func(none) { c.RevokeWill() })
	case "LimitWillDelay":
		serveAction(q, c.LimitWillDelay)
	case "DelayedWill":
		serve(q, func(none) (message.Destination, error) { return c.DelayedWill() })
	default:
		return false
	}
	return true
}

// restoreWill registers the will of a connection whose other state is restored. A connection that
// cannot be resumed thus closes without a will.
func (c *resumingConn) restoreWill() {
	var w *Will
	if c.err == nil {
		w, c.err = c.Will.will()
	}
	if c.err != nil || w == nil {
		return
	}
	conn := c.rc.conn.Load()
	ws := &conn.r.wills
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if !conn.will.closed {
		ws.add(conn.info.ClientID, conn, *w)
	}
}

// edgeLost reports whether the relay stream of a relayed connection has ended.
func (c *Conn) edgeLost() bool {
	rc, ok := c.out.(*relayConn)
	return ok && rc.rl.ctx.Err() != nil
}
