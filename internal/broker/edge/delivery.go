package edge

import (
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

// A delivery is a Delivery on an edge.
type delivery struct {
	broker.Delivery
	origin    relaywire.Origin // Edge.mu guards its changes
	size      int64            // bytes that count against the connection's budget for unwritten deliveries
	suspended bool             // see Suspend; only the Outlet uses it
}

func deliveryOf(d *broker.Delivery) *delivery { return d.Dispatch.(*delivery) }

func (d *delivery) sub() *subscription { return d.Sub.(*subscription) }

func (d *delivery) Number() (queue, number uint64)         { return d.origin.Number(false) }
func (d *delivery) VolatileNumber() (queue, number uint64) { return d.origin.Number(true) }

// appendClaim adds the claim of an outstanding delivery to an encoded list.
func (d *delivery) appendClaim(b []byte, weak bool) []byte {
	c := relaywire.Claim{Origin: d.origin, ID: d.ID, Count: d.Count, Dest: d.Destination}
	c.Flags |= relaywire.FlagIf(d.Retrying(), relaywire.DeliveryCounted) | relaywire.FlagIf(d.Kept(), relaywire.DeliveryKept) | relaywire.FlagIf(weak, relaywire.DeliveryWeak)
	return c.Append(b)
}

func (d *delivery) Pin(done func(error)) {
	es := d.sub()
	q := es.line.request(relaywire.CallPin, d.ID)
	q.Sub, q.done = es.number, done
	es.ec.e.mu.Lock()
	es.ec.e.submit(q)
}

// reportWrittenBytes is the amount of written deliveries that an edge reports in one frame. It is
// half of the smallest byte budget of a connection, so the unreported rest never pauses dispatch.
const reportWrittenBytes = queue.MinByteBudget / 2

// written releases bytes of the connection's budget for unwritten deliveries. Edge.mu is held.
func (ec *connection) written(n int64) {
	ec.unwritten -= n
	if ec.unreported += n; ec.unreported >= reportWrittenBytes {
		ec.e.report(ec, relaywire.Request{Kind: relaywire.RequestWritten, Args: [4]int64{ec.unreported}})
		ec.unreported = 0
	}
}

func (d *delivery) Written() {
	es, n := d.sub(), d.size
	ec := es.ec
	if d.size = 0; n == 0 {
		return
	}
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	if d.suspended {
		es.moveSuspended(-n)
	} else {
		ec.written(n)
	}
}

func (d *delivery) Suspend() {
	es, n := d.sub(), d.size
	ec := es.ec
	if n == 0 || d.suspended {
		return
	}
	d.suspended = true
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	ec.unwritten -= n
	es.moveSuspended(n)
}

func (es *subscription) moveSuspended(n int64) {
	es.suspended += n
	es.ec.e.report(es.ec, relaywire.Request{Kind: relaywire.RequestSuspend, Sub: es.number, Args: [4]int64{n}})
}
