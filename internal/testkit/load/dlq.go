package load

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// The default dead letter queue, and its STOMP name.
const (
	dlqName        = "ActiveMQ.DLQ"
	dlqDestination = "/queue/" + dlqName
)

// A dlqConsumer consumes the dead letter queue. It records each message in the histories of the
// message's original destination.
type dlqConsumer struct {
	s      *Streams
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// startDLQConsumer starts a dlqConsumer that runs until it is stopped or ctx ends.
func startDLQConsumer(ctx context.Context, s *Streams) *dlqConsumer {
	ctx, cancel := context.WithCancel(ctx)
	u := &dlqConsumer{s: s, cancel: cancel}
	u.wg.Go(func() {
		p := Plan{Addrs: s.traffic.Addrs, OpenWire: s.traffic.OpenWire}
		for n := 0; ctx.Err() == nil; n++ {
			c, addr := p.connect(ctx, p.endpoint("undertaker", n), 0)
			if c == nil {
				return
			}
			stop := context.AfterFunc(ctx, func() { c.Close() })
			u.consume(c, checker.Conn{Name: "DLQ consumer", Addr: addr, Opened: time.Now()})
			stop()
			c.Close()
			_ = timing.Sleep(ctx, 20*time.Millisecond)
		}
	})
	return u
}

func (u *dlqConsumer) stop() { u.cancel(); u.wg.Wait() }

// A dlqDelivery is the delivery of a dead-lettered message, as recorded in one history.
type dlqDelivery struct {
	history *flowHistory
	d       *checker.Delivery
}

// consume receives and acknowledges dead-lettered messages until the connection ends.
func (u *dlqConsumer) consume(c *wire.Conn, conn checker.Conn) {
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

// record records that a dead-lettered message was received and is about to be acknowledged. It
// ignores a message whose original destination belongs to no flow.
func (u *dlqConsumer) record(f *wire.Frame, conn checker.Conn) []dlqDelivery {
	source := f.Headers["original-destination"]
	if durable := f.Headers["originalSubscription"]; durable != "" {
		source = durable
	}
	var list []dlqDelivery
	for _, b := range u.s.historiesOf(source) {
		d := b.Received(checker.Delivery{Key: parseKey(f.Body), Queue: dlqDestination, Conn: conn, ID: f.Headers["message-id"],
			Redelivered: f.Headers["redelivered"] == "true", Cause: cause(f.Headers["dlqDeliveryFailureCause"])})
		b.Taking(d)
		list = append(list, dlqDelivery{b, d})
	}
	return list
}

// cause maps the dlqDeliveryFailureCause header to a cause that package history recognizes.
func cause(text string) string {
	switch {
	case strings.Contains(text, "Message Expired"):
		return checker.Expired
	case strings.HasPrefix(text, "Rejected"):
		return checker.Rejected
	case strings.HasPrefix(text, "Delivery["):
		return checker.Exhausted
	}
	return "unknown cause " + text
}
