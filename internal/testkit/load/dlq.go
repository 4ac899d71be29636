package load

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/history"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// graveyard is where dead letters go by default.
const (
	dlqName        = "ActiveMQ.DLQ"
	dlqDestination = "/queue/" + dlqName
)

// An undertaker takes all dead letters and tells the histories of the places
// where they died.
type dlqConsumer struct {
	s      *Streams
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// bury starts an undertaker.
func startDLQConsumer(ctx context.Context, s *Streams) *dlqConsumer {
	ctx, cancel := context.WithCancel(ctx)
	u := &dlqConsumer{s: s, cancel: cancel}
	u.wg.Go(func() {
		p := Plan{Addrs: s.traffic.Addrs, OpenWire: s.traffic.OpenWire}
		for n := 0; ctx.Err() == nil; n++ {
			c, addr := connect(ctx, p.endpoint("undertaker", n), 0)
			if c == nil {
				return
			}
			stop := context.AfterFunc(ctx, func() { c.Close() })
			u.consume(c, history.Conn{Name: "undertaker", Addr: addr, Opened: time.Now()})
			stop()
			c.Close()
			pause(ctx, 20*time.Millisecond)
		}
	})
	return u
}

func (u *dlqConsumer) stop() { u.cancel(); u.wg.Wait() }

// An entry is a dead letter in one of the histories it belongs to.
type dlqDelivery struct {
	history *flowHistory
	d       *history.Delivery
}

// work takes dead letters until the connection ends.
func (u *dlqConsumer) consume(c *wire.Conn, conn history.Conn) {
	if c.Write("SUBSCRIBE", nil, "id", "1", "destination", dlqDestination, "ack", "client-individual", "activemq.prefetchSize", "100") != nil {
		return
	}
	waiting := map[string][]dlqDelivery{}
	for {
		f, err := c.Read()
		if err != nil {
			return
		}
		switch f.Command {
		case "MESSAGE":
			id := f.Headers["ack"]
			waiting[id] = u.record(f, conn)
			if c.Write("ACK", nil, "id", id, "receipt", id) != nil {
				return
			}
		case "RECEIPT":
			id := f.Headers["receipt-id"]
			for _, e := range waiting[id] {
				e.history.Acked(e.d)
			}
			delete(waiting, id)
		default:
			return
		}
	}
}

// enter tells the histories of a dead letter that is about to be acknowledged.
// One from somewhere else is nobody's.
func (u *dlqConsumer) record(f *wire.Frame, conn history.Conn) []dlqDelivery {
	source := f.Headers["original-destination"]
	if durable := f.Headers["originalSubscription"]; durable != "" {
		source = durable
	}
	var list []dlqDelivery
	for _, b := range u.s.historiesOf(source) {
		d := b.Received(history.Delivery{Key: parseKey(f.Body), Queue: dlqDestination, Conn: conn, ID: f.Headers["message-id"],
			Redelivered: f.Headers["redelivered"] == "true", Cause: cause(f.Headers["dlqDeliveryFailureCause"])})
		b.Taking(d)
		list = append(list, dlqDelivery{b, d})
	}
	return list
}

// cause tells why a message died, as the judge calls it.
func cause(text string) string {
	switch {
	case strings.Contains(text, "Message Expired"):
		return history.Expired
	case strings.HasPrefix(text, "Rejected"):
		return history.Rejected
	case strings.HasPrefix(text, "Delivery["):
		return history.Exhausted
	}
	return "unknown cause " + text
}
