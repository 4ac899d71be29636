package load

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// ackBatchSize is the maximum number of messages that one ACK covers in ack mode "client".
const ackBatchSize = 10

// consume runs consumer i until ctx ends, reconnecting as necessary.
func (r *Run) consume(ctx context.Context, i int) {
	for n := 0; ctx.Err() == nil; n++ {
		if r.plan.Idle {
			select {
			case <-r.resting():
			case <-ctx.Done():
				return
			}
		}
		c, addr := r.plan.connect(ctx, r.plan.endpoint(fmt.Sprint(r.plan.Name, i), n), r.plan.firstNode(i), r.plan.Connect...)
		if c == nil {
			return
		}
		v := &consumerConn{r: r, c: c, number: i, waiting: map[string][]*checker.Delivery{},
			conn: checker.Conn{Name: fmt.Sprintf("%s c%d/%d", r.plan.Name, i, n), Addr: addr, Opened: time.Now()}}
		online, cancel := r.onlineContext(ctx)
		stop := context.AfterFunc(online, func() {
			if r.plan.Leaver != nil && ctx.Err() == nil {
				r.plan.Leaver.unsubscribe(c)
			} else {
				c.Close()
			}
		})
		accepted := v.run()
		stop()
		c.Close()
		if online.Err() != nil && ctx.Err() == nil {
			r.waitOffline(ctx)
		}
		cancel()
		if !accepted {
			_ = timing.Sleep(ctx, 20*time.Millisecond)
		}
	}
}

// onlineContext returns a context that ends when a consumer should disconnect, which is after
// Plan.Home. The period is renewed while Rest is in effect.
func (r *Run) onlineContext(ctx context.Context) (context.Context, context.CancelFunc) {
	online, cancel := context.WithCancel(ctx)
	onlineTime := r.plan.Home
	if r.plan.Idle {
		onlineTime = quietPeriod / 10
	}
	if onlineTime == 0 {
		return online, cancel
	}
	t := time.NewTimer(onlineTime)
	var over sync.WaitGroup
	over.Go(func() {
		defer t.Stop()
		for {
			select {
			case <-t.C:
			case <-online.Done():
				return
			}
			select {
			case <-r.resting():
				t.Reset(onlineTime)
			default:
				cancel()
			}
		}
	})
	return online, func() { cancel(); over.Wait() }
}

// waitOffline waits until a consumer should reconnect: after Plan.Away, or when Rest is called.
func (r *Run) waitOffline(ctx context.Context) {
	t := time.NewTimer(r.plan.Away)
	defer t.Stop()
	select {
	case <-t.C:
	case <-r.resting():
	case <-ctx.Done():
	}
}

// A consumerConn is one connection of a consumer.
type consumerConn struct {
	r         *Run
	c         *wire.Conn
	conn      checker.Conn
	number    int
	queue     string
	waiting   map[string][]*checker.Delivery // deliveries whose acknowledgement is unconfirmed, by receipt id
	batch     []*checker.Delivery            // deliveries for the next cumulative ACK
	lastAckID string                         // ack header of the last delivery in batch
	count     int
}

// run receives and acknowledges messages until the connection ends. It returns false if the broker
// sent an ERROR frame.
func (v *consumerConn) run() bool {
	plan := &v.r.plan
	from := plan.From
	if from == nil {
		from = plan.Queues
	}
	v.queue = from[v.number%len(from)]
	mode := plan.Ack
	if mode == "" {
		mode = "client-individual"
	}
	headers := []string{"id", "1", "destination", v.queue, "ack", mode, "receipt", "subscribed", "activemq.prefetchSize", strconv.Itoa(max(plan.Prefetch, 1))}
	if plan.Subscribe != nil {
		headers = append(headers, plan.Subscribe(v.number)...)
	}
	if plan.Leaver != nil {
		plan.Leaver.subscribing()
	}
	if v.c.Write("SUBSCRIBE", nil, headers...) != nil {
		return true
	}
	for plan.Hasty == 0 || v.count < plan.Hasty {
		f, err := v.c.Read()
		if err != nil {
			return true
		}
		switch f.Command {
		case "MESSAGE":
			v.count++
			if !v.message(f) {
				return true
			}
		case "RECEIPT":
			if id := f.Headers["receipt-id"]; id != "gone" {
				v.receipt(id)
			} else {
				plan.Leaver.unsubscribed()
				return true
			}
		default:
			return false
		}
		if !v.flushBatch() {
			return true
		}
	}
	return true
}

// flushBatch acknowledges the batch if it is full or no further frame is buffered. It returns false
// if the write fails.
func (v *consumerConn) flushBatch() bool {
	if len(v.batch) == 0 || len(v.batch) < ackBatchSize && v.c.More() {
		return true
	}
	v.recordAcks(v.lastAckID, v.batch...)
	v.batch = nil
	return v.c.Write("ACK", nil, "id", v.lastAckID, "receipt", v.lastAckID) == nil
}

func (v *consumerConn) receipt(id string) {
	if id == "subscribed" {
		v.r.once.Do(func() { close(v.r.subscribed) })
	}
	for _, d := range v.waiting[id] {
		v.r.History.Acked(d)
	}
	delete(v.waiting, id)
}

// message handles a delivery as the plan specifies. It returns false if the connection must be
// closed.
func (v *consumerConn) message(f *wire.Frame) bool {
	plan, h, id := &v.r.plan, v.r.History, f.Headers["ack"]
	d := h.Received(v.delivery(f))
	manner := Accept
	if plan.Manner != nil && !d.Redelivered {
		manner = plan.Manner(d.Key)
	}
	tx := []string{"transaction", id}
	switch {
	case plan.Ack == "auto":
		h.Taking(d)
		return true
	case manner == Leave:
		return false
	case manner == Reject:
		h.Rejecting(d)
		return v.c.Write("NACK", nil, "id", id) == nil
	}
	if manner == Return {
		b := wire.Append(nil, "BEGIN", nil, tx...)
		b = wire.Append(b, "ACK", nil, append(tx, "id", id)...)
		if !v.write(wire.Append(b, "ABORT", nil, tx...)) {
			return false
		}
	}
	switch {
	case plan.Forward != "":
		v.recordAcks(id, d)
		b := wire.Append(nil, "BEGIN", nil, tx...)
		b = wire.Append(b, "ACK", nil, append(tx, "id", id)...)
		b = wire.Append(b, "SEND", f.Body, append(tx, "destination", plan.Forward, "persistent", "true")...)
		return v.write(wire.Append(b, "COMMIT", nil, append(tx, "receipt", id)...))
	case plan.Ack == "client":
		v.batch, v.lastAckID = append(v.batch, d), id
		return true
	default:
		v.recordAcks(id, d)
	}
	return v.c.Write("ACK", nil, "id", id, "receipt", id) == nil
}

func (v *consumerConn) write(b []byte) bool {
	_, err := v.c.Conn.Write(b)
	return err == nil
}

// recordAcks records deliveries that are about to be acknowledged with the given receipt id.
func (v *consumerConn) recordAcks(receipt string, deliveries ...*checker.Delivery) {
	for _, d := range deliveries {
		v.r.History.Taking(d)
	}
	v.waiting[receipt] = deliveries
}

func (v *consumerConn) delivery(f *wire.Frame) checker.Delivery {
	k, id := parseKey(f.Body), f.Headers["message-id"]
	if n := v.r.plan.Copies; n > 0 {
		k = v.r.copies.key(k, id, n)
	}
	return checker.Delivery{Key: k, Queue: v.queue, Conn: v.conn, ID: id, Redelivered: f.Headers["redelivered"] == "true"}
}

func parseKey(body []byte) checker.Key {
	word, _, _ := strings.Cut(string(body[:min(len(body), 200)]), " ")
	producer, seq, _ := strings.Cut(word, ":")
	n, err := strconv.Atoi(seq)
	if err != nil {
		return checker.Key{Producer: "unreadable " + word}
	}
	return checker.Key{Producer: producer, Seq: n}
}
