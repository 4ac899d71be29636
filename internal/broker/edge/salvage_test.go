package edge_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

func TestLoginWaitsForSalvagedConnection(t *testing.T) {
	for name, info := range map[string]broker.ConnInfo{"connection id": {ID: "c1", Resumes: true}, "client id": {ClientID: "app"}} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			old := connectDeparting(t, k.a, info)
			old.send(departingQueue, "confirmed")
			k.a.Detach()
			synctest.Wait()
			check(t, old.Send(broker.Producer{}, stored(departingQueue, "held"), nil, nil))
			await(t, k.a.Attach())
			synctest.Wait()
			next := make(chan *departingClient, 1)
			go func() { next <- connectDeparting(t, k.b, info) }()
			if synctest.Wait(); len(next) > 0 {
				t.Error("the login has ended before the salvaged connection")
			}
			old.Conn.Close()
			if synctest.Wait(); len(next) == 0 {
				t.Error("the login still waits")
			}
		})
	}
}

func TestSalvagedSendRespectsNoLocal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		topic := message.Destination{Kind: message.Topic, Name: "t"}
		for _, id := range []string{"other", "app"} {
			c := connectDeparting(t, k.b, broker.ConnInfo{ClientID: id})
			_, err := c.Subscribe(broker.Spec{Destination: topic, DurableName: "s", NoLocal: true, Pull: true})
			check(t, err)
			c.Conn.Close()
			synctest.Wait()
		}
		old := connectDeparting(t, k.a, broker.ConnInfo{ClientID: "app"})
		old.send(topic, "confirmed")
		k.a.Detach()
		synctest.Wait()
		check(t, old.Send(broker.Producer{}, stored(topic, "held"), nil, nil))
		await(t, k.a.Attach())
		synctest.Wait()
		if n := k.Broker.Usage().Stored; n != 2 {
			t.Errorf("the store has %d messages, want the two of the other client", n)
		}
	})
}

func TestLoginWaitsForSalvagedConnectionAtTheNextMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, info := newCluster(t, master.Config{}), broker.ConnInfo{ClientID: "app"}
		old := connectDeparting(t, k.a, info)
		old.send(departingQueue, "confirmed")
		k.a.Detach()
		synctest.Wait()
		check(t, old.Send(broker.Producer{}, stored(departingQueue, "held"), nil, nil))
		await(t, k.a.Attach())
		synctest.Wait()
		k.Crash()
		synctest.Wait()
		next := make(chan *departingClient, 1)
		go func() { next <- connectDeparting(t, k.b, info) }()
		if synctest.Wait(); len(next) > 0 {
			t.Error("the login has ended before the salvaged connection")
		}
		old.Conn.Close()
		<-next
	})
}

func TestHeldSendsOutlastTheirSession(t *testing.T) {
	missGate := func(k *cluster) {
		k.EndTerm()
		k.BeginTerm()
		k.OpenGate()
	}
	for name, fault := range map[string]func(*cluster){
		"lost stream": func(*cluster) {},
		"missed gate": missGate,
		"snapshot": func(k *cluster) {
			k.a.LagLog()
			missGate(k)
			k.a.CatchUp(true)
		},
		"refused resume": func(k *cluster) {
			k.BeginTerm()
			k.a.LagLog()
			k.OpenGate()
			await(k.t, k.a.Attach())
			k.a.CatchUp(false)
		},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c, doubtful := k.connect(k.a, "id"), k.connect(k.a, "")
			exited := k.connect(k.a, "exited")
			exited.send(nil, stored(inQueue, "confirmed"))
			exited.consume("in") // its delivery stays unwritten
			c.send(nil, stored(q, "delivered"))
			doubtful.send(nil, stored(outQueue, "first"))
			c.consume("q")
			d := c.expect("delivered")[0]
			tx := c.begin()
			c.send(tx, stored(q, "half of a transaction"))
			k.a.LoseRequests()
			doubtful.post(stored(outQueue, "in doubt"), nil)
			synctest.Wait()
			want := []string{"first"}
			if name == "refused resume" { // the log has resolved the doubt
				want = append(want, "in doubt", "later")
				k.EndTerm()
			}
			k.a.Detach()
			synctest.Wait()
			doubtful.post(stored(outQueue, "later"), nil)
			c.post(volatile(q, "1"), nil)
			c.post(stored(q, "other half"), tx)
			acked := startAck(d, nil)
			c.post(stored(q, "2"), nil)
			committed := start(tx.Commit)
			c.post(stored(q, "it would overtake the repeated transaction"), nil)
			exited.post(stored(inQueue, "last"), nil)
			exited.Leave()
			exited.Conn.Close()
			fault(k)
			await(t, k.a.Attach())
			wantKind(t, await(t, acked), broker.KindUnknown)
			wantKind(t, await(t, committed), broker.KindUnknown)
			c.closedBecause("master")
			doubtful.closedBecause("master")
			synctest.Wait()
			check(t, k.a.CheckEmpty())
			eventually(t, k.Broker.CheckEmpty)
			next := k.connect(k.b, "id")
			next.consume("q")
			next.expectOnly(q, "delivered", "1", "2")
			next.consume("out")
			next.expectOnly(outQueue, want...)
			next.consume("in")
			next.expectOnly(inQueue, "confirmed", "last")
		})
	}
}

// A protocol calls Leave when a client exits, and then passes on the sends that it has queued.
func TestSalvageContinuesAfterLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		exited, next := connectDeparting(t, k.a, broker.ConnInfo{}), k.connect(k.b, "")
		exited.send(q, "confirmed")
		k.a.Detach()
		synctest.Wait()
		check(t, exited.Send(broker.Producer{}, stored(q, "held"), nil, nil))
		exited.Leave()
		await(t, k.a.Attach())
		synctest.Wait()
		exited.send(q, "queued")
		next.consume("q")
		next.expectOnly(q, "confirmed", "held", "queued")
	})
}

// A client that waits for the end of its requests, as in a logout, gets no success for a dropped send.
func TestDroppedSendsAreReported(t *testing.T) {
	for name, drop := range map[string]func(*cluster){
		"session ends": func(k *cluster) { await(k.t, k.a.Attach()) },
		"no master":    func(k *cluster) { k.a.CloseClients("no master") },
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c := k.connect(k.a, "")
			c.send(nil, stored(q, "unwritten"))
			c.consume("q")
			synctest.Wait()
			k.a.Detach()
			synctest.Wait()
			check(t, c.Send(broker.Producer{}, stored(q, "held"), nil, nil))
			logout := start(c.After)
			drop(k)
			wantKind(t, await(t, logout), broker.KindUnknown)
			c.closedBecause("master")
		})
	}
}

func TestHeldSendToALostTemporaryQueueIsNotRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		temp, err := c.TempDestination(message.TempQueue, "")
		check(t, err)
		c.send(nil, volatile(temp, "first"), stored(q, "1"))
		k.a.Detach()
		synctest.Wait()
		held := c.post(volatile(temp, "held"), nil)
		c.post(stored(q, "2"), nil)
		await(t, k.a.Attach())
		wantKind(t, await(t, held), broker.KindUnknown)
		c.closedBecause("master")
		synctest.Wait()
		next := k.connect(k.b, "")
		next.consume("q")
		next.expectOnly(q, "1", "2")
	})
}

// A login cancels the blocked sends of the connection that it replaces. Those of a salvaged connection follow its own sends.
func TestSuccessorCancelsBlockedSalvagedSends(t *testing.T) {
	for _, name := range []string{"control", "salvaged"} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, withPolicy(func(p *policy.Policy) { p.QueueMessages = 1 }))
			info := broker.ConnInfo{ClientID: "device", Steal: true}
			watcher := k.connect(k.b, "")
			watcher.subscribe(broker.Spec{Destination: topic("status")})
			old := connectDeparting(t, k.a, info)
			old.send(q, "fills the queue")
			old.send(topic("status"), "idle")
			watcher.expect("idle")
			if name == "salvaged" {
				k.a.Detach()
				synctest.Wait()
			}
			check(t, old.Send(broker.Producer{}, stored(q, "blocked"), nil, nil))
			check(t, old.Send(broker.Producer{}, stored(topic("status"), "busy"), nil, nil))
			if name == "salvaged" {
				await(t, k.a.Attach())
			}
			synctest.Wait()
			next, err := dial(t, k.b, info)
			check(t, err)
			next.send(nil, stored(topic("status"), "done"))
			watcher.expect("done")
			next.consume("q")
			next.ack(nil, next.expect("fills the queue")...)
			if synctest.Wait(); len(watcher.got) > 0 {
				t.Errorf("%q of the previous connection follows \"done\" of its successor", (<-watcher.got).Message.ID)
			}
		})
	}
}

// The client returns to the same slave while the master admits that slave.
// The two logins race at the master, so the test repeats the sequence.
func TestSalvageNeverFollowsASuccessorOnItsNode(t *testing.T) {
	const rounds = 40
	late := 0
	for range rounds {
		synctest.Test(t, func(t *testing.T) {
			k := newCluster(t, withPolicy(func(p *policy.Policy) { p.QueueMessages = 1 }))
			info := broker.ConnInfo{ClientID: "device", Steal: true}
			watcher := k.connect(k.b, "")
			watcher.subscribe(broker.Spec{Destination: topic("status")})
			old := connectDeparting(t, k.a, info)
			old.send(q, "fills the queue")
			old.send(topic("status"), "idle")
			watcher.expect("idle")
			k.a.Detach()
			synctest.Wait()
			check(t, old.Send(broker.Producer{}, stored(q, "blocked"), nil, nil))
			check(t, old.Send(broker.Producer{}, stored(topic("status"), "busy"), nil, nil))
			k.Hold(true, false) // the admission takes a round trip through the log
			k.a.Attach()
			synctest.Wait()
			returned := make(chan *client, 1)
			go func() {
				c, err := dial(t, k.a, info)
				if err != nil {
					t.Error(err)
				}
				returned <- c
			}()
			time.Sleep(20 * time.Millisecond)
			k.CommitHeld(k.Held())
			k.Hold(false, false)
			next := await(t, returned)
			next.send(nil, stored(topic("status"), "done"))
			watcher.expect("done")
			next.consume("q")
			next.ack(nil, next.expect("fills the queue")...)
			if synctest.Wait(); len(watcher.got) > 0 {
				late++
			}
		})
	}
	if late > 0 {
		t.Errorf(`in %d of %d rounds, "busy" of the previous connection follows "done" of its successor`, late, rounds)
	}
}

// A slave loses the master during a drain. A protocol that still owes a response calls Leave before Close.
func TestNoSalvageBehindADrainedClient(t *testing.T) {
	for name, end := range map[string]func(broker.FullConn){"Close": (broker.FullConn).Close, "Leave": (broker.FullConn).Leave} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			old := k.connect(k.a, "")
			old.send(nil, stored(q, "1"))
			k.a.Detach()
			synctest.Wait()
			old.post(stored(q, "2"), nil)
			old.PrepareDisconnect(t.Context())
			end(old.Conn)
			next := k.connect(k.b, "")
			next.send(nil, stored(q, "2"), stored(q, "3"))
			await(t, k.a.Attach())
			synctest.Wait()
			next.send(nil, stored(q, "4"))
			next.consume("q")
			next.expect("1", "2", "3", "4")
		})
	}
}

// While the nodes restart one at a time with clients="all", the master has direct clients and serves edges.
func TestNoSalvageBehindADirectSuccessor(t *testing.T) {
	for _, name := range []string{"control", "direct"} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			info, status := broker.ConnInfo{ClientID: "device", Steal: true}, topic("status")
			watcher := k.connect(k.b, "")
			watcher.subscribe(broker.Spec{Destination: status})
			old := connectDeparting(t, k.a, info)
			old.send(status, "idle")
			watcher.expect("idle")
			k.a.Detach()
			synctest.Wait()
			check(t, old.Send(broker.Producer{}, stored(status, "busy"), nil, nil))
			var at broker.Broker = k.b
			if name == "direct" {
				at = k.Broker
			}
			next, err := dial(t, at, info)
			check(t, err)
			next.send(nil, stored(status, "busy"), stored(status, "done"))
			watcher.expect("busy", "done")
			next.Conn.Close()
			synctest.Wait()
			await(t, k.a.Attach())
			if time.Sleep(time.Second); len(watcher.got) > 0 {
				t.Errorf("%q of the previous connection follows \"done\" of its successor", (<-watcher.got).Message.ID)
			}
		})
	}
}
