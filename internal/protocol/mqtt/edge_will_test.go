package mqtt

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// offlineAfter sets a will with a delay in seconds. A delay needs MQTT 5.
func offlineAfter(delay uint32) func(*wire.Connect) {
	return func(c *wire.Connect) {
		c.Will = &wire.Publish{Topic: "status", QoS: 1, Payload: []byte("offline")}
		if delay > 0 {
			mqtt5(3600)(c)
			c.Will.Properties = (&wire.Properties{WillDelay: delay}).Set(wire.WillDelay)
		}
	}
}

// wantWillAfter checks that the will arrives after d, with a tolerance of one second, and only once.
func (p *peer) wantWillAfter(d time.Duration) {
	p.t.Helper()
	start := time.Now()
	p.receive("status", "offline")
	if got := time.Since(start); (got - d).Abs() > time.Second {
		p.t.Errorf("the will arrived after %s, want %s", got, d)
	}
	p.quietFor(time.Minute)
}

func TestWillAcrossEdges(t *testing.T) {
	inCluster(t, "precedes the next connection", master.Config{}, func(c *cluster) {
		watcher, first := c.watcher(), c.login(c.a, "device", offlineAfter(0))
		c.login(c.b, "device").publish("status", "online")
		watcher.receive("status", "offline")
		watcher.receive("status", "online")
		first.wantEnd()
		watcher.quietFor(time.Minute)
	})
	inCluster(t, "CONNACK waits for the log", master.Config{}, func(c *cluster) {
		watcher, first := c.watcher(), c.login(c.a, "device", offlineAfter(0))
		c.Hold(true, false)
		first.Close()
		synctest.Wait()
		second, start := c.begin(c.b, "device"), time.Now()
		time.AfterFunc(time.Second, func() { c.Hold(false, false) })
		if second.accepted(); time.Since(start) < time.Second {
			c.t.Error("CONNACK precedes the will")
		}
		watcher.wantWillAfter(0)
	})
	inCluster(t, "DISCONNECT revokes", master.Config{}, func(c *cluster) {
		watcher := c.watcher()
		c.login(c.a, "device", offlineAfter(0)).send(&wire.Disconnect{Kind: wire.TypeDisconnect})
		c.login(c.b, "device")
		watcher.quietFor(time.Minute)
	})
	inCluster(t, "a return cancels the delay", master.Config{}, func(c *cluster) {
		watcher := c.watcher()
		c.login(c.a, "device", offlineAfter(30)).Close()
		pass(20 * time.Second)
		second := c.login(c.b, "device", offlineAfter(30))
		watcher.quietFor(time.Minute)
		second.Close()
		watcher.wantWillAfter(30 * time.Second)
	})
	inCluster(t, "a clean start ends the delay", master.Config{}, func(c *cluster) {
		watcher := c.watcher()
		c.login(c.a, "device", offlineAfter(30)).Close()
		c.login(c.b, "device")
		watcher.wantWillAfter(0)
	})
	inCluster(t, "DISCONNECT shortens the delay", master.Config{}, func(c *cluster) {
		watcher := c.watcher()
		c.login(c.a, "device", offlineAfter(30)).send(&wire.Disconnect{
			Kind: wire.TypeDisconnect, Code: 4, Properties: (&wire.Properties{SessionExpiry: 5}).Set(wire.SessionExpiry),
		})
		watcher.wantWillAfter(5 * time.Second)
	})
}

func TestWillSurvivesChangeOfMaster(t *testing.T) {
	acrossChanges(t, func(c *cluster, change func()) {
		watcher, device, delayed := c.watcher(), c.login(c.a, "device", offlineAfter(0)), c.login(c.a, "delayed", offlineAfter(30))
		change()
		watcher.quietFor(time.Minute)
		device.Close()
		watcher.wantWillAfter(0)
		delayed.Close()
		watcher.wantWillAfter(30 * time.Second)
	})
}

// The will of a client that fails while there is no master is published by the next master.
func TestWillWithoutMaster(t *testing.T) {
	inCluster(t, "crash", master.Config{}, func(c *cluster) {
		watcher, failed, orderly := c.watcher(), c.login(c.a, "failed", offlineAfter(0)), c.login(c.a, "orderly", offlineAfter(0))
		synctest.Wait()
		c.EndTerm()
		failed.Close()
		orderly.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
		synctest.Wait()
		c.BeginTerm()
		c.OpenGate()
		watcher.wantWillAfter(0)
	})
}

// An edge that has missed the end of a connection does not make the next master repeat its will.
func TestWillIsNotRepeated(t *testing.T) {
	inCluster(t, "crash", master.Config{}, func(c *cluster) {
		watcher, device := c.watcher(), c.login(c.a, "device", offlineAfter(0))
		c.a.LoseAnswers()
		device.Close()
		watcher.receive("status", "offline")
		watcher.sync()
		c.Crash()
		watcher.quietFor(time.Minute)
	})
}

func TestWillsOfLostEdge(t *testing.T) {
	for name, s := range map[string]struct {
		delay uint32
		after time.Duration
	}{"no delay": {0, 10 * time.Second}, "short delay": {3, 10 * time.Second}, "long delay": {30, 30 * time.Second}} {
		inCluster(t, name, master.Config{}, func(c *cluster) {
			watcher := c.watcher()
			c.login(c.a, "absent", offlineAfter(s.delay))
			c.login(c.a, "returns", offlineAfter(s.delay))
			c.a.Detach()
			pass(5 * time.Second)
			c.login(c.b, "returns")
			watcher.wantWillAfter(s.after - 5*time.Second)
		})
	}
	inCluster(t, "another user cannot cancel the will", master.Config{Access: guardOnce("sales")}, func(c *cluster) {
		watcher := c.login(c.b, "watcher", asUser("root"))
		watcher.subscribe(1, "sales/#")
		c.login(c.a, "till", asUser("ann"), withWill(wire.Publish{Topic: "sales/will", Payload: []byte("gone")}))
		c.a.Detach()
		synctest.Wait() // until the master has noticed the loss
		c.login(c.b, "till", asUser("eve"))
		watcher.receive("sales/will", "gone")
	})
}

func TestWillsOfASilentSlaveInATransfer(t *testing.T) {
	for _, fate := range []string{"fails", "returns", "returns late", "returns after DISCONNECT"} {
		inCluster(t, fate, master.Config{}, func(c *cluster) {
			watcher, device := c.watcher(), c.login(c.a, "device", offlineAfter(0))
			c.a.LoseAnswers()
			c.a.LoseRequests()
			if fate == "returns after DISCONNECT" {
				device.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
			}
			c.Broker.BeginHandover(c.t.Context(), master.HandoverOptions{})
			if _, err := c.Broker.HandOver(c.t.Context()); err != nil {
				c.t.Fatal(err)
			}
			c.EndTerm()
			if fate == "fails" {
				c.a.Detach()
			} else if fate == "returns late" {
				pass(11 * time.Second)
			}
			c.BeginTerm()
			if c.OpenGate(); fate == "fails" {
				watcher.wantWillAfter(10 * time.Second)
			}
			watcher.quietFor(time.Minute)
		})
	}
}

func TestPendingWillInTransfer(t *testing.T) {
	inCluster(t, "delay", master.Config{}, func(c *cluster) {
		watcher := c.watcher()
		c.login(c.a, "absent", offlineAfter(30)).Close()
		c.login(nil, "returns", offlineAfter(30)).Close()
		pass(10 * time.Second)
		c.Transfer()
		c.login(nil, "returns", mqtt5(3600))
		watcher.wantWillAfter(20 * time.Second)
	})
	inCluster(t, "No Local was switched off", master.Config{}, func(c *cluster) {
		own := c.login(c.a, "absent", offlineAfter(30))
		own.send(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "status", QoS: 1, NoLocal: true}}})
		want[*wire.Suback](own)
		own.subscribe(1, "status")
		own.Close()
		pass(time.Second)
		c.Transfer()
		pass(time.Minute)
		c.login(nil, "absent", mqtt5(3600)).wantWillAfter(0)
	})
	inCluster(t, "No Local with virtual topics", master.Config{}, func(c *cluster) {
		c.virtual = true
		watcher, own := c.watcher(), c.login(c.a, "absent", offlineAfter(30))
		own.send(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "status", QoS: 1, NoLocal: true}}})
		want[*wire.Suback](own)
		own.Close()
		longerID := c.login(nil, "absent:1", mqtt5(3600))
		longerID.send(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "status", QoS: 1}}})
		want[*wire.Suback](longerID)
		longerID.disconnect()
		pass(10 * time.Second)
		c.Transfer()
		watcher.wantWillAfter(20 * time.Second)
		c.login(nil, "absent", mqtt5(3600)).quietFor(time.Second)
		c.login(nil, "absent:1", mqtt5(3600)).wantWillAfter(0)
	})
	inCluster(t, "lost edge", master.Config{}, func(c *cluster) {
		watcher := c.watcher()
		c.login(c.a, "absent", offlineAfter(0))
		c.login(c.a, "returns", offlineAfter(0))
		c.a.Detach()
		pass(4 * time.Second)
		c.Transfer()
		c.login(c.b, "returns")
		watcher.wantWillAfter(6 * time.Second)
	})
	inCluster(t, "due during the transfer", master.Config{}, func(c *cluster) {
		watcher := c.watcher()
		c.login(c.a, "absent", offlineAfter(1)).Close()
		synctest.Wait()
		if _, err := c.Broker.HandOver(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
		c.EndTerm()
		pass(2 * time.Second)
		c.BeginTerm()
		c.OpenGate()
		watcher.wantWillAfter(0)
	})
	inCluster(t, "blocked", blocking(), func(c *cluster) {
		watcher := c.login(c.b, "watcher", mqtt5(3600))
		c.login(c.b, "pub").publish(fullTopic, "fits")
		watcher.subscribe(1, fullTopic)
		c.login(c.a, "device", withWill(wire.Publish{Topic: fullTopic, QoS: 1, Payload: []byte("gone")})).Close()
		synctest.Wait()
		c.Transfer()
		pass(6 * time.Second) // the next master is blocked too
		if err := c.Broker.Purge(c.t.Context(), fullQueue.Name); err != nil {
			c.t.Fatal(err)
		}
		watcher.receive(fullTopic, "gone")
		watcher.quietFor(time.Minute)
	})
}

// A connection that its edge closes because of a failover ends at once, and without a will.
func TestNoWillWhenEdgeCloses(t *testing.T) {
	for name, fail := range map[string]func(*cluster){
		"lost backlog": (*cluster).Crash,
		"no master": func(c *cluster) {
			c.EndTerm()
			c.a.CloseClients("there is no master")
			c.BeginTerm()
			c.OpenGate()
		},
	} {
		inCluster(t, name, master.Config{}, func(c *cluster) {
			watcher, device := c.watcher(), c.login(c.a, "device", mqtt5(0), offlineAfter(0))
			device.subscribe(1, "t")
			start := time.Now()
			if fail(c); name == "lost backlog" {
				want[*wire.Disconnect](device)
			}
			if device.wantEnd(); time.Since(start) >= time.Second {
				c.t.Errorf("the connection stayed open for %s", time.Since(start))
			}
			watcher.quietFor(time.Minute)
		})
	}
}

// A will that flow control blocks is dropped when its client returns. It would otherwise follow the
// client's newer messages.
func TestBlockedWill(t *testing.T) {
	inCluster(t, "return", blocking(), func(c *cluster) {
		watcher := c.login(c.b, "watcher")
		c.login(c.b, "pub").publish(fullTopic, "fits")
		watcher.subscribe(1, fullTopic)
		c.login(c.a, "device", withWill(wire.Publish{Topic: fullTopic, QoS: 1})).Close()
		start := time.Now()
		if c.login(c.b, "device"); (time.Since(start) - 5*time.Second).Abs() > time.Second {
			c.t.Errorf("the login took %s, want 5s", time.Since(start))
		}
		admin, err := c.Broker.Connect(broker.ConnInfo{}, solo.Idle{})
		if err != nil {
			c.t.Fatal(err)
		}
		admin.Delete(fullQueue, func(err error) {
			if err != nil {
				c.t.Error(err)
			}
		})
		watcher.quietFor(time.Minute)
	})
	small := blocking()
	small.Limits.Budget = budget.New(limits.BaseMemory / 20)
	room := int(small.Limits.Budget.Size() / 5)
	inCluster(t, "limit", small, func(c *cluster) {
		c.login(c.b, "pub").publish(fullTopic, "fits")
		large := withWill(wire.Publish{Topic: fullTopic, QoS: 1, Payload: make([]byte, 65_000)})
		for i := range room/65_000 + 2 {
			synctest.Wait()
			p := c.begin(nil, strconv.Itoa(i), large)
			if want[*wire.Connack](p).Code == wire.RefusedServer && i > room/66_000 {
				c.login(nil, "without will")
				return
			}
			p.Close()
		}
		c.t.Error("no client is refused")
	})
}

// A slave loses the master, which publishes the will of a device. The device's held message must not replace that will.
func TestSalvageNeverFollowsTheWill(t *testing.T) {
	for _, name := range []string{"control", "silent socket", "closed socket"} {
		inCluster(t, name, master.Config{}, func(c *cluster) {
			old := c.login(c.a, "device", func(p *wire.Connect) {
				p.KeepAlive, p.Will = 30, &wire.Publish{Topic: "status", QoS: 1, Retain: true, Payload: []byte("offline")}
			})
			old.send(retainedStatus(1, "idle"))
			old.wantAck(wire.TypePuback)
			c.a.Detach()
			pass(time.Millisecond)
			old.send(retainedStatus(2, "busy"))
			pass(time.Millisecond)
			if name != "silent socket" {
				old.Close()
			}
			if pass(2 * time.Second); name != "control" {
				pass(10 * time.Second) // the grace period of wills; holdClients must be above its default
			}
			<-c.a.Attach()
			pass(2 * time.Minute)
			reader := c.login(c.b, "reader")
			reader.subscribe(1, "status")
			reader.receive("status", "offline")
		})
	}
}
