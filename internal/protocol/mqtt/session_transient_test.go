package mqtt

import (
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

// A connection with an expiry interval of 0 completes a stored QoS 2 exchange. If the session
// survives, a new message with the same identifier and payload must not be dropped as a duplicate.
func TestReleaseInSessionResumedWithoutExpiry(t *testing.T) {
	for name, end := range map[string]func(*cluster){"failover": (*cluster).failover, "takeover": func(*cluster) {}} {
		inCluster(t, name, master.Config{}, func(c *cluster) {
			device := c.record(mqtt5(60))
			device.request(subscribeWithID(7, wire.Filter{Topic: "t", QoS: 1}))
			device.disconnect()
			publish := &wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("on")}
			p := c.login(nil, "sender", mqtt5(60))
			p.send(publish)
			p.wantAck(wire.TypePubrec)
			p.disconnect()
			p = c.login(nil, "sender", mqtt5(0))
			p.send(&wire.Ack{Kind: wire.TypePubrel, ID: 1})
			p.wantAck(wire.TypePubcomp)
			end(c)

			p = c.login(nil, "sender", mqtt5(60))
			p.send(publish)
			p.wantAck(wire.TypePubrec)
			if n := len(c.record(mqtt5(60)).messages("t", "on")); n != 2 {
				c.t.Errorf("the subscriber receives %d of the 2 messages", n)
			}
		})
	}
}

// A client with an expiry interval of 0 repeats a QoS 2 message if it finds its session after a
// failover. The message must not be delivered twice.
func TestPublishInSessionResumedWithoutExpiry(t *testing.T) {
	inCluster(t, "master", master.Config{}, func(c *cluster) {
		device := c.record(mqtt5(60))
		device.request(subscribeWithID(7, wire.Filter{Topic: "t", QoS: 1}))
		device.disconnect()
		c.login(nil, "sender", mqtt5(60)).disconnect()
		publish := &wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("once")}
		p := c.login(nil, "sender", mqtt5(0))
		p.send(publish) // the client does not read the PUBREC
		synctest.Wait()
		c.failover()
		if p = c.begin(nil, "sender", mqtt5(0)); want[*wire.Connack](p).Present {
			p.send(publish)
			p.wantAck(wire.TypePubrec)
		}
		if n := len(c.record(mqtt5(60)).messages("t", "once")); n != 1 {
			c.t.Errorf("the subscriber receives the message %d times", n)
		}
	})
}

// An interrupted UNSUBSCRIBE may leave a subscription without its queue. A connection with an expiry
// interval of 0 creates no new queue, and must still complete the subscription's QoS 2 exchange.
func TestExchangeWithoutQueueInSessionResumedWithoutExpiry(t *testing.T) {
	afterEachBatch(t, "unsubscribe", master.Config{}, func(c *cluster, interrupt func(*peer)) {
		p := c.login(nil, "device", mqtt5(60))
		p.subscribe(2, "t")
		sender := c.login(nil, "sender")
		sender.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("1")})
		sender.wantAck(wire.TypePubrec)
		p.ack(wire.TypePubrec, p.receive("t", "1").ID)
		p.wantAck(wire.TypePubrel)
		interrupt(c.sendHeld(p, &wire.Unsubscribe{ID: 9, Filters: []string{"t"}}))
		p = c.login(nil, "device", mqtt5(0))
		p.ack(wire.TypePubcomp, p.wantAck(wire.TypePubrel))
		p.sync()
		synctest.Wait()
		if notes := c.Broker.Noted(sentNote)["device"]; len(notes) > 0 {
			c.t.Errorf("the notes %q remain", notes)
		}
	})
}

// A confirmed UNSUBSCRIBE survives a failover, also in a session that was resumed with an expiry
// interval of 0.
func TestUnsubscribeInSessionResumedWithoutExpiry(t *testing.T) {
	for name, qos := range map[string]byte{"QoS 0": 0, "QoS 1": 1} {
		afterEachBatch(t, name, master.Config{}, func(c *cluster, interrupt func(*peer)) {
			device := c.record(mqtt5(60))
			device.request(subscribeWithID(7, wire.Filter{Topic: "t", QoS: qos}))
			device.disconnect()
			device, idle := c.record(mqtt5(0)), c.login(nil, "idle")
			c.sendHeld(device.peer, &wire.Unsubscribe{ID: 9, Filters: []string{"t"}})
			interrupt(idle) // the recorder reads the device's packets itself
			confirmed := len(device.subacks()) > 0
			device = c.record(mqtt5(60))
			c.login(nil, "sender").publish("t", "1")
			if synctest.Wait(); confirmed && len(device.messages("t", "1")) > 0 {
				c.t.Error("the subscription has resumed")
			}
		})
	}
}
