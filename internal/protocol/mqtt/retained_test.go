package mqtt

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

// retain publishes a retained message with QoS 2.
func (c *cluster) retain(topic, payload string, p *wire.Properties) {
	sender := c.login(nil, "sender", mqtt5(0))
	sender.send(&wire.Publish{Topic: topic, QoS: 2, ID: 1, Retain: true, Payload: []byte(payload), Properties: p})
	sender.wantAck(wire.TypePubrec)
	sender.disconnect()
}

// complete ends the exchange of a QoS 2 message.
func (p *peer) complete(id uint16) {
	p.t.Helper()
	p.ack(wire.TypePubrec, id)
	p.wantRelease(id)
}

// wantRelease reads the PUBREL for an identifier, and answers it.
func (p *peer) wantRelease(id uint16) {
	p.t.Helper()
	if got := p.wantAck(wire.TypePubrel); got != id {
		p.t.Fatalf("PUBREL for %d, want %d", got, id)
	}
	p.ack(wire.TypePubcomp, id)
}

// wantResend reads the repetition of a retained message.
func (p *peer) wantResend(first *wire.Publish) {
	p.t.Helper()
	if m := p.receive(first.Topic, string(first.Payload)); m.ID != first.ID || m.QoS != 2 || !m.Dup || !m.Retain {
		p.t.Fatalf("%+v does not repeat %+v", m, first)
	}
}

// wantNoExchange checks that a session has no pending message.
func (c *cluster) wantNoExchange(p *peer, client string) {
	c.t.Helper()
	p.quietFor(time.Second)
	if left := append(c.notes(client, pendingRetainedNote), c.notes(client, sentNote)...); len(left) > 0 {
		c.t.Errorf("the notes %q remain", left)
	}
}

// [MQTT-4.3.3-1] [MQTT-4.4.0-1] One retained message has had its PUBREC, and two have not.
func TestRetainedQoS2ResumesItsExchange(t *testing.T) {
	changes := maps.Clone(masterChanges)
	changes["same master"] = func(*cluster) {}
	for name, change := range changes {
		for strategy, virtual := range map[string]bool{"default": false, "virtual": true} {
			inCluster(t, name+"/"+strategy, master.Config{}, func(c *cluster) {
				c.virtual = virtual
				for _, topic := range []string{"t/a", "t/b", "t/c"} {
					c.retain(topic, "x", nil)
				}
				p := c.login(c.a, "device", mqtt5(60))
				p.subscribe(2, "t/+")
				a, b, last := p.receive("t/a", "x"), p.receive("t/b", "x"), p.receive("t/c", "x")
				p.ack(wire.TypePubrec, a.ID)
				p.wantAck(wire.TypePubrel)
				reconnect := func(limit uint16) {
					p.Close()
					synctest.Wait()
					change(c)
					p = c.login(c.b, "device", mqtt5(60), receiveMaximum(limit))
				}
				reconnect(3)
				p.wantAck(wire.TypePubrel)
				p.wantResend(b)
				p.wantResend(last)
				reconnect(1)
				p.wantRelease(a.ID)
				for _, m := range []*wire.Publish{b, last} {
					p.wantResend(m)
					p.complete(m.ID)
				}
				c.wantNoExchange(p, "device")

				p.subscribe(2, "t/+") // [MQTT-3.8.4-3]
				if p.receive("t/a", "x").Dup {
					c.t.Error("the message for a new SUBSCRIBE has DUP")
				}
			})
		}
	}
}

// The client keeps the identifier of a retained message until PUBREL, even if the message is not sent again.
func TestUnsentRetainedMessageReleasesItsIdentifier(t *testing.T) {
	start := func(c *cluster, properties *wire.Properties) (a, b *wire.Publish) {
		c.retain("a", "x", nil)
		c.retain("b", "x", properties)
		p := c.login(nil, "device", mqtt5(3600))
		defer p.Close()
		p.subscribe(2, "b", "a") // a session resumes its last filter first
		b = p.receive("b", "x")
		return p.receive("a", "x"), b
	}
	expiring := (&wire.Properties{MessageExpiry: 10}).Set(wire.MessageExpiry)
	inCluster(t, "expired", master.Config{}, func(c *cluster) {
		a, b := start(c, expiring)
		pass(time.Minute)
		p := c.login(nil, "device", mqtt5(3600))
		p.wantResend(a)
		p.wantRelease(b.ID)
		p.complete(a.ID)
		c.wantNoExchange(p, "device")
	})
	inCluster(t, "expired while it waits", master.Config{}, func(c *cluster) {
		a, b := start(c, expiring)
		p := c.login(nil, "device", mqtt5(3600), receiveMaximum(1))
		p.wantResend(a)
		pass(time.Minute)
		p.complete(a.ID)
		p.wantRelease(b.ID)
		c.wantNoExchange(p, "device")
	})
	inCluster(t, "unsubscribed while it waits", master.Config{}, func(c *cluster) {
		a, b := start(c, nil)
		p := c.login(nil, "device", mqtt5(3600), receiveMaximum(1))
		p.wantResend(a)
		synctest.Wait()
		p.send(&wire.Unsubscribe{ID: 1, Filters: []string{"b"}})
		p.wantAck(wire.TypePubrel)
		want[*wire.Suback](p)
		p.ack(wire.TypePubcomp, b.ID)
		p.complete(a.ID)
		c.wantNoExchange(p, "device")
	})
}
