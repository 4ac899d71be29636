package load

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/testkit/history"
	codec "github.com/quorate/quorate/mqtt/wire"
)

// An exchange is a message of a device that is not over.
type publication struct {
	id       uint16
	key      history.Key
	released bool // the broker has it, and is to hear that it will not come again
}

// publish has a device publish until ctx ends. With QoS 2 it goes on after a lost connection where it was, as the protocol
// has it. With QoS 1 it would double messages by doing so: what had no answer is unknown, and not sent again.
func (l *producer) publish(ctx context.Context) {
	plan := &l.r.plan
	if plan.Consumers > 0 {
		select {
		case <-l.r.subscribed:
		case <-ctx.Done():
		}
	}
	for ; ctx.Err() == nil; l.connections++ {
		d := dialMQTT(ctx, plan.MQTT, l.number+l.connections, l.name, plan.QoS < 2)
		if d == nil {
			return
		}
		l.publishOn(ctx, d)
		d.disconnect()
		if plan.QoS < 2 {
			for _, e := range l.inFlight {
				l.r.histories(func(h *history.History) { h.Unknown(d.addr, e.key) })
			}
			l.inFlight = nil
		}
	}
}

// converse publishes until the connection ends, or ctx does and all is answered.
func (l *producer) publishOn(ctx context.Context, d *mqttConn) {
	for _, e := range l.inFlight {
		l.sendPublication(d, e, true)
	}
	next, alive := time.NewTimer(l.r.pacer.wait(1)), time.NewTicker(pingInterval)
	defer next.Stop()
	defer alive.Stop()
	stopped, last := ctx.Done(), (<-chan time.Time)(nil)
	for stopped != nil || len(l.inFlight) > 0 {
		due := next.C
		if stopped == nil || len(l.inFlight) >= max(l.r.plan.Window, 1) {
			due = nil
		}
		select {
		case p, ok := <-d.packets:
			if !ok {
				return
			}
			l.handleAck(d, p)
		case <-due:
			e := publication{id: l.nextPacketID(), key: l.key()}
			l.inFlight = append(l.inFlight, e)
			l.r.histories(func(h *history.History) { h.Sent(e.key) })
			l.sendPublication(d, e, false)
			next.Reset(l.r.pacer.wait(1))
		case <-alive.C:
			d.send(&codec.Ping{Kind: codec.TypePingreq})
		case <-stopped:
			stopped, last = nil, time.After(receiptTimeout)
		case <-last:
			return
		}
	}
}

// identifier returns the lowest that no open exchange has, so that each is soon used again.
func (l *producer) nextPacketID() uint16 {
	id := uint16(1)
	for slices.ContainsFunc(l.inFlight, func(e publication) bool { return e.id == id }) {
		id++
	}
	return id
}

// say sends what an exchange has come to.
func (l *producer) sendPublication(d *mqttConn, e publication, dup bool) {
	plan := &l.r.plan
	if e.released {
		d.send(&codec.Ack{Kind: codec.TypePubrel, ID: e.id})
		return
	}
	d.send(&codec.Publish{Topic: plan.Queues[l.number%len(plan.Queues)], QoS: plan.QoS, ID: e.id, Dup: dup, Payload: bodyFor(e.key, plan.Size)})
}

// answered takes what the broker says of an exchange.
func (l *producer) handleAck(d *mqttConn, p codec.Packet) {
	a, ok := p.(*codec.Ack)
	if !ok {
		return
	}
	i := slices.IndexFunc(l.inFlight, func(e publication) bool { return e.id == a.ID })
	if i < 0 {
		return
	}
	e := &l.inFlight[i]
	if a.Kind != codec.TypePubcomp {
		l.r.histories(func(h *history.History) { h.ConfirmedBy(e.key, d.addr) })
	}
	if a.Kind == codec.TypePubrec {
		e.released = true
		l.sendPublication(d, *e, false)
		return
	}
	l.inFlight = slices.Delete(l.inFlight, i, i+1)
}
