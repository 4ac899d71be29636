package mqtt

import (
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/mqtt/wire"
)

func startsClean(c *wire.Connect) { c.Clean = true }

// A change of a session takes several batches. The master fails after each of them, and the client
// never returns. The session must then expire completely.
func TestInterruptedSessionChangeExpires(t *testing.T) {
	reconnect := func(change ...func(*wire.Connect)) func(*cluster, *peer) *peer {
		return func(c *cluster, p *peer) *peer {
			p.disconnect()
			synctest.Wait()
			c.Hold(true, false)
			return c.begin(nil, "device", change...)
		}
	}
	sending := func(packet wire.Packet) func(*cluster, *peer) *peer {
		return func(c *cluster, p *peer) *peer {
			c.Hold(true, false)
			p.send(packet)
			return p
		}
	}
	for name, change := range map[string]func(*cluster, *peer) *peer{
		"longer expiry":          reconnect(mqtt5(120)),
		"clean start":            reconnect(mqtt5(0), startsClean),
		"persistent clean start": reconnect(mqtt5(60), startsClean),
		"end of the session":     sending(&wire.Disconnect{Kind: wire.TypeDisconnect, Properties: new(wire.Properties).Set(wire.SessionExpiry)}),
		"unsubscribe":            sending(&wire.Unsubscribe{ID: 9, Filters: []string{"$share/g/t"}}),
	} {
		for batches, more := 0, true; more && !t.Failed(); batches++ {
			inCluster(t, fmt.Sprint(name, " after ", batches), broker.Config{}, func(c *cluster) {
				more = false
				p := c.login(nil, "device", mqtt5(60))
				p.subscribe(1, "t", "$share/g/t")
				synctest.Wait()
				p = change(c, p)
				var reader sync.WaitGroup
				defer reader.Wait()
				reader.Go(func() { _, _ = io.Copy(io.Discard, p.Conn) }) // ends with the connection
				for range batches {
					synctest.Wait()
					c.CommitHeld(1)
				}
				synctest.Wait()
				more = c.Held() > 0
				c.Failover()
				c.login(nil, "loader").disconnect() // the login waits until the notes are loaded
				sweepAfter(c.t, c.Broker, Options{}, time.Hour)
				synctest.Wait()
				if notes, n := c.Broker.Noted(""), durables(c.Node, "device")+durables(c.Node, "$share/g"); len(notes) > 0 || n > 0 {
					c.t.Errorf("%d subscriptions and the notes %q remain", n, notes)
				}
			})
		}
	}
}

// An unfinished QoS 2 exchange ends with a clean start, even if a failover follows the CONNACK.
// Otherwise a new message with the same identifier and payload would be dropped as a duplicate.
func TestCleanStartWithoutSubscriptions(t *testing.T) {
	inCluster(t, "master", broker.Config{}, func(c *cluster) {
		p := c.login(nil, "device", mqtt5(60))
		p.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("x")})
		p.wantAck(wire.TypePubrec)
		p.disconnect()
		synctest.Wait()
		c.Hold(true, false)
		time.AfterFunc(time.Second, func() { c.Hold(false, false) })
		start := time.Now()
		if c.begin(nil, "device", mqtt5(60), startsClean).accepted(); time.Since(start) < time.Second {
			c.t.Error("CONNACK precedes the end of the old session")
		}
	})
}

// The queue of an expired session cannot be deleted while another client consumes from it. The
// session's notes stay without growing, also after a clean start, until the deletion succeeds.
func TestDeletionOfSessionIsRetried(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{VirtualTopics: true})
	p, _ := login(t, address, "device", mqtt5(60))
	p.subscribe(1, "t")
	p.disconnect()
	other, err := n.Broker.Connect(broker.ConnInfo{}, noOutlet{})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	queue := other.QueuesWith(queuePrefix("device"))[0]
	sub, err := other.Subscribe(broker.Spec{Destination: message.Destination{Kind: message.Queue, Name: queue}})
	if err != nil {
		t.Fatal(err)
	}
	p, _ = login(t, address, "device")
	p.sync()
	p.disconnect()
	now := time.Now()
	s := newSweeper(n.Broker, Options{Now: func() time.Time { return now }})
	sweep := func() {
		now = now.Add(time.Hour)
		s.sweep(t.Context())
	}
	for range 10 {
		sweep()
	}
	if notes := n.Broker.Noted(disconnectedNote)["device"]; len(notes) == 0 || len(notes) > 2 {
		t.Errorf("the session has the disconnect notes %q", notes)
	}
	sub.Close(nil)
	for deadline := time.Now().Add(time.Minute); len(other.QueuesWith(queue)) > 0; sweep() {
		if time.Now().After(deadline) {
			t.Fatal("the queue is not deleted")
		}
	}
}
