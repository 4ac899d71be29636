package load

import (
	"context"
	"fmt"
	"slices"
	"time"

	codec "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/checker"
)

// An mqttSession is the state of an MQTT subscriber that persists across its connections.
type mqttSession struct {
	r          *Run
	conn       checker.Conn
	subscribed bool
	held       map[uint16]*checker.Delivery // QoS 2 messages that await PUBREL, by packet identifier
}

// consumeMQTT runs consumer i as an MQTT client with a persistent session, reconnecting as
// necessary.
func (r *Run) consumeMQTT(ctx context.Context, i int) {
	plan := &r.plan
	s := &mqttSession{r: r, held: map[uint16]*checker.Delivery{}}
	name := fmt.Sprint(plan.Name, "c", i)
	for n := 0; ctx.Err() == nil; n++ {
		d := dialMQTT(ctx, plan.MQTT, plan.firstNode(i+n), name, false)
		if d == nil {
			return
		}
		s.conn = checker.Conn{Name: fmt.Sprintf("%s/%d", name, n), Addr: d.addr, Opened: time.Now()}
		online, cancel := r.onlineContext(ctx)
		s.listen(online, d)
		d.disconnect()
		if online.Err() != nil && ctx.Err() == nil {
			r.waitOffline(ctx)
		}
		cancel()
	}
}

// listen subscribes if necessary, and receives messages until the connection or ctx ends.
func (s *mqttSession) listen(ctx context.Context, d *mqttConn) {
	if !d.SessionPresent {
		clear(s.held)
	}
	if !d.SessionPresent || !s.subscribed {
		all := &codec.Subscribe{ID: 1}
		for _, topic := range s.r.plan.Queues {
			all.Filters = append(all.Filters, codec.Filter{Topic: topic, QoS: s.r.plan.QoS})
		}
		d.send(all)
	}
	alive := time.NewTicker(pingInterval)
	defer alive.Stop()
	for {
		select {
		case p, ok := <-d.packets:
			if !ok {
				return
			}
			s.handlePacket(d, p)
		case <-alive.C:
			d.send(&codec.Ping{Kind: codec.TypePingreq})
		case <-ctx.Done():
			return
		}
	}
}

// handlePacket processes a packet from the broker as the protocol requires.
func (s *mqttSession) handlePacket(d *mqttConn, p codec.Packet) {
	switch p := p.(type) {
	case *codec.Suback:
		if slices.ContainsFunc(p.Codes, func(c codec.Code) bool { return c != codec.Code(s.r.plan.QoS) }) {
			d.Close()
			return
		}
		s.subscribed = true
		s.r.once.Do(func() { close(s.r.subscribed) })
	case *codec.Publish:
		if p.QoS < 2 {
			s.receive(p, p.Dup)
			d.send(&codec.Ack{Kind: codec.TypePuback, ID: p.ID})
			return
		}
		if s.held[p.ID] == nil {
			s.held[p.ID] = s.receive(p, false) // QoS 2 allows no redelivery, so ignore the DUP flag
		}
		d.send(&codec.Ack{Kind: codec.TypePubrec, ID: p.ID})
	case *codec.Ack: // PUBREL: the broker will not send the message again
		if held := s.held[p.ID]; held != nil {
			s.r.History.Acked(held)
			delete(s.held, p.ID)
		}
		d.send(&codec.Ack{Kind: codec.TypePubcomp, ID: p.ID})
	}
}

// receive records a message as delivered to the application and about to be acknowledged.
func (s *mqttSession) receive(p *codec.Publish, dup bool) *checker.Delivery {
	d := s.r.History.Received(checker.Delivery{Key: parseKey(p.Payload), Queue: p.Topic, Conn: s.conn, Redelivered: dup})
	s.r.History.Taking(d)
	return d
}
