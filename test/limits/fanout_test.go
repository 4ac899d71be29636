//go:build linux

package limits

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

var sessions = flag.Int("sessions", 100_000, "number of offline sessions in TestWideFanOut")

// TestWideFanOut publishes three QoS 2 messages to offline sessions in a cluster of three nodes. The
// master is killed during the first two. Every session must receive each message once, in order.
func TestWideFanOut(t *testing.T) {
	if os.Getenv("QUORATE_LIMITS") == "" {
		t.Skip("run by `make suite NAME=limits`")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	f := &fanOut{Cluster: proc.New(t, proc.Setup{Nodes: 3, MQTT: true, LongTimeouts: true}), t: t, ctx: ctx, sessions: *sessions}
	for _, n := range f.Nodes {
		n.Env = append(n.Env, fmt.Sprintf("QUORATE_MEMORY=%dmb", f.memory()>>20))
	}
	f.Start(f.Nodes...)
	f.measure("subscribe", func() { f.eachSession(func(c *mqttClient) error { return c.subscribe(1, "update") }) })
	f.publishWithFailover(1, false)
	f.publishWithFailover(2, true)
	f.measure("publish", func() { f.publish(3, false) })
	f.measure("receive", func() { f.eachSession(receiveUpdates) })
	depths, err := f.Depths(ctx)
	check(t, err)
	for name, n := range depths {
		if n > 0 {
			t.Fatalf("%s has %d further messages", name, n)
		}
	}
}

type fanOut struct {
	*proc.Cluster
	t        *testing.T
	ctx      context.Context
	sessions int
}

// memory returns the broker.memory that allows the sessions.
func (f *fanOut) memory() int { return max(f.sessions/50_000, 1) * 320 << 20 }

// measure logs the costs of a step on each node, and checks the peak memory.
func (f *fanOut) measure(name string, step func()) {
	master := f.master()
	var nodes []*node
	var before []time.Duration
	for _, n := range append([]*proc.Node{master}, f.Others(master)...) {
		p := &node{t: f.t, pid: n.Pid()}
		p.awaitIdle()
		nodes = append(nodes, p)
	}
	for _, p := range nodes {
		before = append(before, p.processorTime())
	}
	began := time.Now()
	step()
	f.t.Logf("%s: %v", name, time.Since(began).Round(time.Millisecond))
	for i, p := range nodes {
		used, peak := p.awaitIdle()-before[i], p.peakMemory()
		f.t.Logf("  %s: %v of processor time, peak of %d MiB", []string{"master", "slave", "slave"}[i], used.Round(time.Millisecond), peak>>20)
		if peak > f.memory()*3/2 {
			f.t.Errorf("the peak exceeds 1.5 times broker.memory")
		}
	}
}

// inSession resumes a session, runs work, and disconnects.
func (f *fanOut) inSession(address, id string, work func(*mqttClient) error) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(f.ctx, func() { conn.Close() })()
	c, err := connectMQTT(conn, id, true)
	if err == nil {
		err = work(c)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", id, err)
	}
	_, err = conn.Write(new(mqtt.Disconnect).Append(nil, mqtt.V5))
	_, _ = io.Copy(io.Discard, conn)                          // until the node closes
	return errors.Join(err, conn.(*net.TCPConn).SetLinger(0)) // frees the port at once
}

func (f *fanOut) eachSession(work func(*mqttClient) error) {
	address, errs := f.master().MQTT, make([]error, 200)
	var wg sync.WaitGroup
	for w := range errs {
		wg.Go(func() {
			for i := w; i < f.sessions && errs[w] == nil; i += len(errs) {
				errs[w] = f.inSession(address, fmt.Sprint("device", i), work)
			}
		})
	}
	wg.Wait()
	for _, err := range errs {
		check(f.t, err)
	}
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

// master returns the master when it has opened all its ports.
func (f *fanOut) master() *proc.Node {
	n := f.Master(f.ctx)
	f.await(n, func(st console.Status) bool { return st.Role == console.Master && st.Ready })
	return n
}

func (f *fanOut) await(n *proc.Node, done func(console.Status) bool) console.Status {
	for tick := time.Tick(5 * time.Millisecond); ; <-tick {
		if st, err := n.Status(f.ctx); err == nil && done(st) {
			return st
		}
		check(f.t, f.ctx.Err())
	}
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
