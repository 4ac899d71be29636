//go:build linux

package limits

import (
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/console"
)

var sessions = flag.Int("sessions", 100_000, "number of offline sessions in TestWideFanOut")

// TestWideFanOut publishes three QoS 2 messages to offline sessions in a cluster of three nodes. The
// master is killed during the first two. Every session must receive each message once, in order.
func TestWideFanOut(t *testing.T) {
	f := &fanOut{startCluster(t, max(*sessions/50_000, 1)*320<<20), *sessions}
	f.measure("subscribe", func() { f.eachSession(func(c *mqttClient) error { return c.subscribe(1, "update") }) })
	f.publishWithFailover(1, false)
	f.publishWithFailover(2, true)
	f.measure("publish", func() { f.publish(3, false) })
	f.measure("receive", func() { f.eachSession(receiveUpdates) })
	depths, err := f.Depths(f.ctx)
	check(t, err)
	for name, n := range depths {
		if n > 0 {
			t.Fatalf("%s has %d further messages", name, n)
		}
	}
}

type fanOut struct {
	*cluster
	sessions int
}

func (f *fanOut) eachSession(work func(*mqttClient) error) {
	address := f.master().MQTT
	f.inParallel(f.sessions, 200, func(i int) error { return f.inSession(address, fmt.Sprint("device", i), work) })
}

func update(n uint16, again bool) []byte {
	return (&mqtt.Publish{Topic: "update", QoS: 2, ID: n, Dup: again, Payload: fmt.Append(nil, n)}).Append(nil, mqtt.V5)
}

func (f *fanOut) publish(n uint16, again bool) {
	check(f.t, f.inSession(f.master().MQTT, "publisher", func(c *mqttClient) error {
		return errors.Join(c.ask(update(n, again)), c.ask((&mqtt.Ack{Kind: mqtt.TypePubrel, ID: n}).Append(nil, mqtt.V5)))
	}))
}

// publishWithFailover kills the master when its log has a part of the message. The slaves either have
// committed that part, or are paused. The publisher then repeats the message.
func (f *fanOut) publishWithFailover(n uint16, committed bool) {
	master := f.master()
	p := &node{t: f.t, pid: master.Pid(), address: master.MQTT}
	defer p.disconnect()
	c, err := p.mqttAs("publisher", true)
	check(f.t, err)
	p.awaitIdle()
	before := f.await(master, func(st console.Status) bool { return st.Committed == st.Position }).Position
	for _, slave := range f.Others(master) {
		if !committed {
			check(f.t, slave.Pause())
		}
	}
	_, err = c.conn.Write(update(n, false))
	check(f.t, err)
	st := f.await(master, func(st console.Status) bool { return st.Committed > before || !committed && st.Position > before })
	check(f.t, master.Kill())
	began := time.Now()
	for _, slave := range f.Others(master) {
		check(f.t, slave.Resume())
	}
	f.publish(n, true)
	f.t.Logf("failover after %d written and %d committed entries: confirmed after %v", st.Position-before, st.Committed-before, time.Since(began).Round(time.Millisecond))
	f.Start(master)
	f.await(master, func(now console.Status) bool { return now.Ready && now.Applied > st.Position })
}

func receiveUpdates(c *mqttClient) error {
	var acks []byte
	for _, want := range []string{"1", "2", "3"} {
		p, err := c.in.Read()
		if err != nil {
			return err
		}
		m, ok := p.(*mqtt.Publish)
		if !ok || string(m.Payload) != want {
			return fmt.Errorf("received %+v, want message %s", p, want)
		}
		acks = (&mqtt.Ack{Kind: mqtt.TypePuback, ID: m.ID}).Append(acks, mqtt.V5)
	}
	_, err := c.conn.Write(acks)
	return err
}
