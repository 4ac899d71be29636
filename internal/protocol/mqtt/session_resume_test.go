package mqtt

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func withPriorities(t *testing.T, test func(c *cluster, send func(i int, priority uint8))) {
	settings := policy.Default()
	settings.Prioritized = true
	var cfg master.Config
	cfg.Policies.Entries = []policy.Entry{{Kind: message.Topic, Pattern: "t", Policy: settings}}
	inCluster(t, "master", cfg, func(c *cluster) {
		sender, err := c.Broker.Connect(broker.ConnInfo{}, solo.Idle{})
		if err != nil {
			c.t.Fatal(err)
		}
		send := func(i int, priority uint8) {
			m := &message.Message{ID: fmt.Sprint("ID:a:1:1:", i+1), Destination: topicNamed("t"), Priority: priority, Persistent: true, Format: message.Bytes, Body: fmt.Append(nil, i)}
			if err := sender.Send(broker.Producer{}, m, nil, nil); err != nil {
				c.t.Fatal(err)
			}
		}
		test(c, send)
	})
}

// All identifiers of the range await their redelivery when a message overtakes them.
func TestOvertakingMessageBorrowsAPacketID(t *testing.T) {
	withPriorities(t, func(c *cluster, send func(int, uint8)) {
		c.prefetch = 2 * rangeSize
		p := c.login(nil, "device", keepSession)
		p.subscribe(2, "t")
		var ids []uint16
		for i := range rangeSize {
			send(i, 1)
		}
		for i := range rangeSize {
			ids = append(ids, p.receive("t", fmt.Sprint(i)).ID)
		}
		p.Close()
		synctest.Wait()
		send(rangeSize, 9)
		resume := func() uint16 {
			synctest.Wait()
			c.failover()
			p = c.login(nil, "device", keepSession)
			return p.receive("t", fmt.Sprint(rangeSize)).ID
		}
		high := resume()
		for i, id := range ids {
			if got := p.receive("t", fmt.Sprint(i)).ID; got != id || got == high {
				c.t.Fatalf("the message %d is resent as %d, after %d", id, got, high)
			}
		}
		for _, id := range ids {
			p.ack(wire.TypePubrec, id)
			p.wantAck(wire.TypePubrel)
			p.ack(wire.TypePubcomp, id)
		}
		if got := resume(); got != high {
			c.t.Errorf("the message %d is resent as %d", high, got)
		}
		p.ping()
	})
}

// A QoS 2 message keeps its identifier while messages of a higher priority overtake it. One of them has a
// sequence number that selects the same identifier, and it is interrupted too.
func TestOvertakenMessageKeepsItsPacketID(t *testing.T) {
	withPriorities(t, func(c *cluster, send func(int, uint8)) {
		login := func() *peer {
			synctest.Wait()
			return c.login(nil, "device", mqtt5(60), receiveMaximum(1))
		}
		p := login()
		complete := func(i int) uint16 {
			id := p.receive("t", fmt.Sprint(i)).ID
			p.ack(wire.TypePubrec, id)
			p.wantAck(wire.TypePubrel)
			p.ack(wire.TypePubcomp, id)
			return id
		}
		p.subscribe(2, "t")
		send(0, 1)
		low := p.receive("t", "0").ID
		p.Close()
		for i := 1; i <= rangeSize; i++ {
			send(i, 9)
		}
		p = login()
		for i := 1; i < rangeSize; i++ {
			complete(i)
		}
		high := p.receive("t", fmt.Sprint(rangeSize)).ID
		p.Close()
		p = login()
		if a, b := complete(rangeSize), complete(0); a != high || b != low || low == high {
			c.t.Errorf("the messages %d and %d are resent as %d and %d", high, low, a, b)
		}
	})
}

// A PUBREC reaches the master after its connection was replaced, so its message is back in the queue.
// A message of a higher priority then overtakes that message.
func TestLatePubrecDuplicatesNothing(t *testing.T) {
	withPriorities(t, func(c *cluster, send func(int, uint8)) {
		c.prefetch = 1
		p := c.login(c.a, "device", keepSession)
		p.subscribe(2, "t")
		send(0, 1)
		low := p.receive("t", "0").ID
		synctest.Wait()
		c.a.LoseAnswers()
		next, err := c.Broker.Connect(broker.ConnInfo{ClientID: "device", Steal: true}, solo.Idle{})
		if err != nil {
			c.t.Fatal(err)
		}
		p.ack(wire.TypePubrec, low)
		send(1, 9)
		synctest.Wait()
		next.Close()

		p = c.login(nil, "device", keepSession)
		_, released := want[wire.Packet](p).(*wire.Ack) // after a PUBREL, the client detects no duplicate
		if released {
			p.ack(wire.TypePubcomp, low)
			p.receive("t", "1")
		}
		p.sync()
		p.disconnect()

		p = c.login(nil, "device", keepSession)
		p.ack(wire.TypePubrec, p.receive("t", "1").ID)
		for range 2 {
			if m, ok := want[wire.Packet](p).(*wire.Publish); ok && (released || m.ID != low) {
				c.t.Fatalf("the message %s is delivered twice", m.Payload)
			}
		}
	})
}

// A SUBSCRIBE takes the last place below a limit, and the edge repeats it because the answer is lost.
func TestRepeatedSubscribeAtTheLimit(t *testing.T) {
	for qos := range byte(2) {
		inCluster(t, fmt.Sprint("QoS ", qos), master.Config{Limits: master.Limits{Quotas: &limits.Quotas{Durables: 1}}}, func(c *cluster) {
			p := c.login(c.a, "device", mqtt5(60))
			synctest.Wait()
			c.a.LoseAnswers()
			p.send(subscribeWithID(7, wire.Filter{Topic: "t", QoS: qos, RetainHandling: 2}))
			if synctest.Wait(); len(c.Broker.Noted(subscriptionNote)) == 0 {
				c.t.Fatal("the first master has not stored the subscription")
			}
			c.Crash()
			if code := want[*wire.Suback](p).Codes[0]; code != wire.Code(qos) {
				c.t.Fatalf("SUBACK has code %s", code)
			}
			if code := p.subscribe(qos, "other")[0]; !code.Failed() {
				c.t.Errorf("a subscription above the limit has code %s", code)
			}
			c.login(nil, "sender").publish("t", "1")
			p.receive("t", "1")
		})
	}
}

// A wildcard subscription to virtual topics resumes its QoS 2 exchanges.
func TestVirtualWildcardResumesExchanges(t *testing.T) {
	inCluster(t, "master", master.Config{}, func(c *cluster) {
		c.virtual = true
		p, sender := c.login(nil, "device", keepSession), c.login(nil, "sender")
		p.subscribe(2, "t/#", "t/other")
		sender.send(&wire.Publish{Topic: "t/1", QoS: 2, ID: 1, Payload: []byte("1")})
		sender.wantAck(wire.TypePubrec)
		id := p.receive("t/1", "1").ID
		p.Close()
		p = c.login(nil, "device", keepSession)
		if again := p.receive("t/1", "1").ID; again != id {
			c.t.Errorf("message %d is resent as %d", id, again)
		}
		p.sync()
	})
}
