package workload

import (
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// A device is an MQTT 3.1.1 client with a persistent session. It either publishes or subscribes.
type device struct {
	*Workload
	name, topic string
	qos         byte

	conn       *wire.MQTTConn // nil while it is disconnected
	subscribed bool

	box      *checker.Target
	received map[uint16]*checker.Request // the QoS 2 deliveries that await PUBREL

	stream   int
	inFlight []*publication
}

// A publication is a PUBLISH whose exchange is not complete.
type publication struct {
	mqtt.Publish
	request  *checker.Request
	released bool
}

// connect opens a connection and returns true, unless the device has one.
func (d *device) connect() bool {
	if d.conn != nil {
		return false
	}
	d.redial(d.Cluster, func(host string) (err error) {
		if d.conn, err = wire.DialMQTT(net.JoinHostPort(host, "1883"), 2*time.Second, mqtt.Connect{ClientID: d.name}); err != nil {
			return err
		}
		if d.Logf(d.name, "connects to %s with MQTT", host); d.subscribed && !d.conn.SessionPresent {
			d.Fail("the session of %s is lost", d.name)
		}
		go d.read(d.conn, host)
		return nil
	})
	return true
}

func (d *device) disconnect() {
	if d.conn != nil {
		d.Logf(d.name, "closes its socket")
		d.conn.Close()
		d.conn = nil
	}
}

func (d *device) write(p mqtt.Packet) {
	if d.conn != nil {
		_ = d.conn.Write(p) // read notices a broken connection
	}
}

func (d *device) read(conn *wire.MQTTConn, host string) {
	for {
		p, err := conn.Read()
		if conn != d.conn {
			return
		}
		if err != nil {
			if d.Logf(d.name, "is disconnected: %v", err); d.Keeps(host) {
				d.Fail("%s has closed the connection of %s without a reason", host, d.name)
			}
			d.disconnect()
			return
		}
		switch p := p.(type) {
		case *mqtt.Suback:
			d.subscribed = p.Codes[0] == mqtt.Code(d.qos)
		case *mqtt.Publish:
			d.delivered(p)
		case *mqtt.Ack:
			d.Logf(d.name, "receives %v %d", p.Kind, p.ID)
			d.acknowledged(p)
		}
	}
}

// delivered passes a message to the application. With QoS 2, the application gets no redelivery.
func (d *device) delivered(p *mqtt.Publish) {
	if p.QoS < 2 || d.received[p.ID] == nil {
		c := d.history.Received(checker.Delivery{Key: d.keyOf(p.Payload), Target: d.box, Queue: d.topic, Redelivered: p.Dup && p.QoS < 2})
		d.Logf(d.name, "receives %v as %d, QoS %d, duplicate %v", c.Key, p.ID, p.QoS, p.Dup)
		r := d.history.Begin()
		r.Ack(c)
		if r.Submit(); p.QoS == 2 {
			d.received[p.ID] = r
		}
	}
	switch {
	case !closed(d.finishing) && d.chance(50):
		d.disconnect()
	case p.QoS == 1:
		d.write(&mqtt.Ack{Kind: mqtt.TypePuback, ID: p.ID})
	case p.QoS == 2:
		d.write(&mqtt.Ack{Kind: mqtt.TypePubrec, ID: p.ID})
	}
}

func (d *device) acknowledged(a *mqtt.Ack) {
	if a.Kind == mqtt.TypePubrel {
		if r := d.received[a.ID]; r != nil {
			r.Confirm()
		}
		delete(d.received, a.ID)
		d.write(&mqtt.Ack{Kind: mqtt.TypePubcomp, ID: a.ID})
		return
	}
	i := d.find(a.ID)
	if i < 0 {
		d.Fail("%s receives %v for the unused identifier %d", d.name, a.Kind, a.ID)
	}
	p := d.inFlight[i]
	p.request.Confirm()
	d.Confirmed()
	if p.released = true; a.Kind == mqtt.TypePubrec {
		d.send(p)
	} else {
		d.inFlight = slices.Delete(d.inFlight, i, i+1)
	}
}

func (d *device) find(id uint16) int {
	return slices.IndexFunc(d.inFlight, func(p *publication) bool { return p.ID == id })
}

func (d *device) send(p *publication) {
	if p.released {
		d.write(&mqtt.Ack{Kind: mqtt.TypePubrel, ID: p.ID})
		return
	}
	d.write(&p.Publish)
	p.Dup = true
}

func (d *device) subscribe() {
	for ; !closed(d.drained); time.Sleep(d.upTo(300 * ms)) {
		if d.connect() && (!d.subscribed || d.chance(3)) {
			d.write(&mqtt.Subscribe{ID: 1, Filters: []mqtt.Filter{{Topic: d.topic, QoS: d.qos}}})
		}
	}
	d.disconnect()
}

func (d *device) publish(ready func() bool, to []*checker.Target) {
	for !ready() {
		time.Sleep(50 * ms)
	}
	for sent := 0; !closed(d.finishing) && sent < maxMessages; d.think() {
		if d.resume(); len(d.inFlight) >= 8 {
			continue
		}
		sent++
		m := d.newMessage(fmt.Sprint(d.name, "/", d.stream), true)
		p := &publication{request: d.history.Begin()}
		p.request.Send(m.Message, to...)
		p.request.Submit()
		p.Publish = mqtt.Publish{Topic: d.topic, QoS: d.qos, ID: 1, Payload: m.body()}
		for d.find(p.ID) >= 0 { // reuse identifiers as soon as possible
			p.ID++
		}
		d.Logf(d.name, "publishes %v as %d, QoS %d", m.Key, p.ID, p.QoS)
		d.inFlight = append(d.inFlight, p)
		if d.send(p); d.chance(40) {
			d.disconnect()
		}
	}
	for ; len(d.inFlight) > 0; time.Sleep(100 * ms) {
		d.resume()
	}
	d.disconnect()
}

// resume reconnects if necessary, and continues the QoS 2 exchanges. It abandons those of QoS 1,
// because a resend would be a duplicate.
func (d *device) resume() {
	if !d.connect() {
		return
	}
	if d.qos < 2 {
		d.inFlight = nil
		d.stream++
	}
	for _, p := range slices.Clone(d.inFlight) {
		d.send(p)
	}
}
