package load

import (
	"context"
	"slices"
	"time"

	codec "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/checker"
)

// A publication is an MQTT message whose acknowledgement flow is not complete.
type publication struct {
	id       uint16
	key      checker.Key
	released bool // PUBREC has arrived, so the next packet to send is PUBREL
}

// publish runs an MQTT producer until ctx ends. With QoS 2 it resumes incomplete publications after
// a reconnect, as the protocol specifies. With QoS 1 that would create duplicates, so it records
// unconfirmed messages as unknown and does not resend them.
func (l *producer) publish(ctx context.Context) {
	plan := &l.r.plan
	if plan.Consumers > 0 {
		select {
		case <-l.r.subscribed:
		case <-ctx.Done():
		}
	}
	for ; ctx.Err() == nil; l.connections++ {
		d := dialMQTT(ctx, plan.MQTT, plan.firstNode(l.number+l.connections), l.name, plan.QoS < 2)
		if d == nil {
			return
		}
		l.publishOn(ctx, d)
		d.disconnect()
		if plan.QoS < 2 {
			for _, e := range l.inFlight {
				l.r.histories(func(h *checker.History) { h.Unknown(d.addr, e.key) })
			}
			l.inFlight = nil
		}
	}
}

// publishOn publishes on one connection. It returns when the connection ends, or when ctx has ended
// and the outstanding publications have completed or timed out.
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
			l.r.histories(func(h *checker.History) { h.Sent(e.key) })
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

// nextPacketID returns the lowest unused packet identifier, so that identifiers are reused quickly.
func (l *producer) nextPacketID() uint16 {
	id := uint16(1)
	for slices.ContainsFunc(l.inFlight, func(e publication) bool { return e.id == id }) {
		id++
	}
	return id
}

// sendPublication sends the next packet of a publication: PUBLISH or PUBREL.
func (l *producer) sendPublication(d *mqttConn, e publication, dup bool) {
	plan := &l.r.plan
	if e.released {
		d.send(&codec.Ack{Kind: codec.TypePubrel, ID: e.id})
		return
	}
	d.send(&codec.Publish{Topic: plan.Queues[l.number%len(plan.Queues)], QoS: plan.QoS, ID: e.id, Dup: dup, Payload: bodyFor(e.key, plan.Size)})
}

// handleAck processes a PUBACK, PUBREC or PUBCOMP.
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
		l.r.histories(func(h *checker.History) { h.ConfirmedBy(e.key, d.addr) })
	}
	if a.Kind == codec.TypePubrec {
		e.released = true
		l.sendPublication(d, *e, false)
		return
	}
	l.inFlight = slices.Delete(l.inFlight, i, i+1)
}
