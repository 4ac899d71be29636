package load

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/testkit/history"
	codec "github.com/quorate/quorate/mqtt/wire"
)

// An exchange is a message of a device that is not over.
type exchange struct {
	id       uint16
	key      history.Key
	released bool // the broker has it, and is to hear that it will not come again
}

// publish has a device publish until ctx ends. With QoS 2 it goes on after a lost connection where it was, as the protocol
// has it. With QoS 1 it would double messages by doing so: what had no answer is unknown, and not sent again.
func (l *line) publish(ctx context.Context) {
	plan := &l.r.plan
	if plan.Consumers > 0 {
		select {
		case <-l.r.subscribed:
		case <-ctx.Done():
		}
	}
	for ; ctx.Err() == nil; l.visits++ {
		d := dialDevice(ctx, plan.MQTT, l.number+l.visits, l.name, plan.QoS < 2)
		if d == nil {
			return
		}
		l.converse(ctx, d)
		d.leave()
		if plan.QoS < 2 {
			for _, e := range l.flight {
				l.r.histories(func(h *history.History) { h.Unknown(d.addr, e.key) })
			}
			l.flight = nil
		}
	}
}

// converse publishes until the connection ends, or ctx does and all is answered.
func (l *line) converse(ctx context.Context, d *device) {
	for _, e := range l.flight {
		l.say(d, e, true)
	}
	next, alive := time.NewTimer(l.r.pace.wait(1)), time.NewTicker(ping)
	defer next.Stop()
	defer alive.Stop()
	stopped, last := ctx.Done(), (<-chan time.Time)(nil)
	for stopped != nil || len(l.flight) > 0 {
		due := next.C
		if stopped == nil || len(l.flight) >= max(l.r.plan.Window, 1) {
			due = nil
		}
		select {
		case p, ok := <-d.packets:
			if !ok {
				return
			}
			l.answered(d, p)
		case <-due:
			e := exchange{id: l.identifier(), key: l.key()}
			l.flight = append(l.flight, e)
			l.r.histories(func(h *history.History) { h.Sent(e.key) })
			l.say(d, e, false)
			next.Reset(l.r.pace.wait(1))
		case <-alive.C:
			d.say(&codec.Ping{Kind: codec.TypePingreq})
		case <-stopped:
			stopped, last = nil, time.After(patience)
		case <-last:
			return
		}
	}
}

// identifier returns the lowest that no open exchange has, so that each is soon used again.
func (l *line) identifier() uint16 {
	id := uint16(1)
	for slices.ContainsFunc(l.flight, func(e exchange) bool { return e.id == id }) {
		id++
	}
	return id
}

// say sends what an exchange has come to.
func (l *line) say(d *device, e exchange, again bool) {
	plan := &l.r.plan
	if e.released {
		d.say(&codec.Ack{Kind: codec.TypePubrel, ID: e.id})
		return
	}
	d.say(&codec.Publish{Topic: plan.Queues[l.number%len(plan.Queues)], QoS: plan.QoS, ID: e.id, Dup: again, Payload: keyed(e.key, plan.Size)})
}

// answered takes what the broker says of an exchange.
func (l *line) answered(d *device, p codec.Packet) {
	a, ok := p.(*codec.Ack)
	if !ok {
		return
	}
	i := slices.IndexFunc(l.flight, func(e exchange) bool { return e.id == a.ID })
	if i < 0 {
		return
	}
	e := &l.flight[i]
	if a.Kind != codec.TypePubcomp {
		l.r.histories(func(h *history.History) { h.ConfirmedBy(e.key, d.addr) })
	}
	if a.Kind == codec.TypePubrec {
		e.released = true
		l.say(d, *e, false)
		return
	}
	l.flight = slices.Delete(l.flight, i, i+1)
}
