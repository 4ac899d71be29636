package openwire

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// messageID builds a message ID in the format of the Java client.
func messageID(connection, session, producer, n int64) *wire.MessageID {
	return &wire.MessageID{ProducerSequenceID: n, ProducerID: &wire.ProducerID{
		ConnectionID: fmt.Sprintf("ID:host-40123-1766500000000-1:%d", connection), SessionID: session, Value: producer}}
}

// TestNumbersAreUnique generates similar message IDs in all formats, and checks that no two have
// the same deduplication key.
func TestNumbersAreUnique(t *testing.T) {
	t.Parallel()
	const samples = 200_000
	r := rand.New(rand.NewPCG(seed.Of(t), 0))
	type place struct {
		name     string
		sequence uint64
	}
	type origin struct {
		producer wire.ProducerID
		message  int64
	}
	connections := []string{"ID:a-1:%d", "ID:a-1:0%d", "ID:a:1:%d", "ID:a-1:%d/1", "a%d", ":%d", "%d"}
	of := make(map[place]origin, samples)
	number := func() int64 {
		n := int64(r.IntN([]int{3, 20, 300, 1 << 16}[r.IntN(4)]))
		if r.IntN(20) == 0 {
			n = []int64{-1, -n, 1<<63 - 1 - n}[r.IntN(3)]
		}
		return n
	}
	for range samples {
		id := &wire.MessageID{ProducerSequenceID: max(number(), 1), ProducerID: &wire.ProducerID{
			ConnectionID: fmt.Sprintf(connections[r.IntN(len(connections))], max(number(), 0)), SessionID: number(), Value: number()}}
		name, sequence := dedupKey(id)
		this := origin{*id.ProducerID, id.ProducerSequenceID}
		if other, ok := of[place{name, sequence}]; ok && other != this {
			t.Fatalf("%+v and %+v are both number %d of %s", other, this, sequence, name)
		}
		if sequence == 0 {
			t.Fatalf("%+v has sequence 0, which disables duplicate detection", this)
		}
		of[place{name, sequence}] = this
	}
}

// failover returns a login option for the failover transport, for either the first login or a
// reconnect.
func failover(resent bool) func(*wire.ConnectionInfo) {
	return func(info *wire.ConnectionInfo) { info.FaultTolerant, info.FailoverReconnect = true, resent }
}

// TestDedupAfterLongDisconnect has a client lose the responses to its last messages and reconnect
// after a minute. Meanwhile other clients send 5,000 messages per second as JmsTemplate does, with
// a new producer, session or connection for each message. Resent messages must be dropped and new
// messages stored. The test scales the rate and the deduplication memory to a hundredth.
func TestDedupAfterLongDisconnect(t *testing.T) {
	const messages, remembered = 60 * 50, 100_000 / 100
	for name, id := range map[string]func(connection, n int64) *wire.MessageID{
		"producers":   func(c, n int64) *wire.MessageID { return messageID(c, 1, n, 1) },
		"sessions":    func(c, n int64) *wire.MessageID { return messageID(c, n, 1, 1) },
		"connections": func(c, n int64) *wire.MessageID { return messageID(c+n, 1, 1, 1) },
	} {
		solo.Run(t, name, func(t *testing.T) {
			node, address := serve(t, master.Config{}, Options{})
			send := func(from, to int64, resent bool) (p *peer) {
				for n := from; n <= to; n++ {
					id := id(1, n)
					if connection := id.ProducerID.ConnectionID; p == nil || p.id != connection {
						p = login(t, address, connection, failover(resent))
					}
					m := p.message("q", strconv.FormatInt(n, 10))
					m.MessageID, m.ProducerID = id, id.ProducerID
					p.mustSucceed(m)
				}
				return p
			}
			send(1, 5, false)
			node.Failover()
			enqueueFromOthers(t, node, remembered, messages, func(n int64) *wire.MessageID { return id(100, n) })
			p := send(4, 8, true)
			p.consume("q", 1, 100)
			p.receive("1", "2", "3", "4", "5", "6", "7", "8")
		})
	}
}

// enqueueFromOthers stores messages from other clients, and checks that the store accepts all of
// them.
func enqueueFromOthers(t *testing.T, node *solo.Node, remembered uint64, messages int64, id func(n int64) *wire.MessageID) {
	t.Helper()
	done := make(chan store.Result, 1)
	propose := func(b *store.Batch) store.Result {
		node.Store.Propose(b, func(r store.Result, err error) {
			if err != nil {
				t.Error(err)
			}
			done <- r
		})
		return <-done
	}
	var first store.Batch
	first.Limits(remembered)
	first.CreateQueue(store.KindQueue, "others", nil)
	queue := propose(&first).Ops[1].Queue
	for n := int64(1); n <= messages; {
		var b store.Batch
		for ; b.Len() < 1000 && n <= messages; n++ {
			name, sequence := dedupKey(id(n))
			b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: queue}}, Producer: name, Sequence: sequence})
		}
		for _, out := range propose(&b).Ops {
			if out.Code != store.Done {
				t.Fatalf("a message of another client: %v", out.Code)
			}
		}
	}
}

// TestUsedIdentifiers has a new client reuse the message IDs of an earlier client, and use one ID
// for two queues. Its messages are not treated as duplicates until it reports a reconnect.
func TestUsedIdentifiers(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		for range 2 {
			p := login(t, address, "c", failover(false))
			p.send("q", "1", "2")
			m := p.message("other", "2")
			m.MessageID.ProducerSequenceID = 2
			p.mustSucceed(m)
			p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: "c"}})
		}
		p := login(t, address, "c", failover(true))
		p.send("q", "1", "2", "3")
		p.consume("q", 1, 100)
		p.receive("1", "2", "1", "2", "3")
		p.consume("other", 2, 100)
		p.receive("2", "2")
	})
}

func BenchmarkNumbered(b *testing.B) {
	id := messageID(1, 2, 3, 4567)
	b.ReportAllocs()
	for b.Loop() {
		dedupKey(id)
	}
}

// A failover: client loses the response to a synchronous send, and resends to the same master.
func TestResendOfUnloggedMessage(t *testing.T) {
	for name, c := range map[string]struct {
		to         wire.Destination
		persistent bool
	}{
		"persistent queue":      {wire.Destination{Kind: wire.TypeQueue, Name: "q"}, true},
		"persistent topic":      {wire.Destination{Kind: wire.TypeTopic, Name: "t"}, true},
		"persistent temp queue": {wire.Destination{Kind: wire.TypeTempQueue, Name: "d:1"}, true},
		"non-persistent queue":  {wire.Destination{Kind: wire.TypeQueue, Name: "q"}, false},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			d, p := login(t, address, "d"), login(t, address, "c", failover(false))
			if c.to.Kind == wire.TypeTempQueue {
				d.mustSucceed(&wire.DestinationInfo{ConnectionID: &wire.ConnectionID{Value: "d"}, Destination: &c.to})
			}
			d.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "d", SessionID: 1, Value: 1}, Destination: &c.to, PrefetchSize: 10})
			m, last := p.message("", "1"), p.message("", "last")
			m.Destination, m.Persistent, last.Destination, last.Persistent = &c.to, c.persistent, &c.to, c.persistent
			p.mustSucceed(m)
			d.mustSucceed(ack(wire.AckStandard, d.receive("1")...))
			p.conn.Close()
			p = login(t, address, "c", failover(true))
			p.mustSucceed(m)
			p.mustSucceed(last)
			d.receive("last")
		})
	}
}

// A slave loses the master for two seconds. Its failover client continues on another node, and resends its message there.
func TestNoSalvageAfterTheClientHasReconnected(t *testing.T) {
	for _, name := range []string{"the slave sees the close", "the old socket stays open"} {
		solo.Run(t, name, func(t *testing.T) {
			n := solo.Start(t, master.Config{})
			a, b := n.AddEdge("a"), n.AddEdge("b")
			at := func(e *solo.Edge) (address string) {
				return n.Serve(func(ctx context.Context, conn net.Conn) { _ = Serve(ctx, conn, e, Options{}) })
			}
			addressA, addressB := at(a), at(b)
			old := login(t, addressA, "c", failover(false))
			old.send("q", "1")
			a.Detach()
			synctest.Wait()
			held := old.message("q", "2")
			held.Head = wire.Head{CommandID: 99, ResponseRequired: true}
			old.write(held)
			synctest.Wait()
			if name == "the slave sees the close" {
				old.conn.Close()
			}
			time.Sleep(time.Second)
			p := login(t, addressB, "c", failover(true))
			p.sent = old.sent
			p.mustSucceed(held)
			p.send("q", "3")
			time.Sleep(time.Second)
			<-a.Attach()
			time.Sleep(time.Second)
			p.send("q", "4")
			p.consume("q", 1, 10)
			p.receive("1", "2", "3", "4")
		})
	}
}

// A new client reuses the message IDs of an earlier one, as in TestUsedIdentifiers, and never reconnects.
func TestUsedIdentifierIsConfirmedOnlyIfStored(t *testing.T) {
	for name, fault := range map[string]func(*solo.Node, *solo.Edge){
		"failover": func(n *solo.Node, e *solo.Edge) {
			n.EndTerm()
			n.BeginTerm()
			e.Attach()
			synctest.Wait()
			n.OpenGate()
		},
		"lost stream": func(_ *solo.Node, e *solo.Edge) { <-e.Attach() },
	} {
		t.Run(name, func(t *testing.T) {
			solo.Test(t, func(t *testing.T) {
				n := solo.Start(t, master.Config{})
				slave := n.AddEdge("slave")
				address := n.Serve(func(ctx context.Context, conn net.Conn) { _ = Serve(ctx, conn, slave, Options{}) })
				p := login(t, address, "c", failover(false))
				p.send("q", "old 1", "old 2")
				p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: "c"}})
				p.conn.Close()
				p = login(t, address, "c", failover(false))
				p.send("q", "new 1")
				if name == "failover" {
					n.EndTerm()
				}
				slave.Detach()
				m := p.message("q", "new 2")
				m.ResponseRequired = true
				p.write(m)
				<-time.After(10 * time.Millisecond)
				fault(n, slave)
				for { // a salvage closes the connection instead
					d, err := p.read()
					if err != nil || d.Type() == wire.TypeExceptionResponse {
						t.Log("not confirmed")
						return
					}
					if d.Type() == wire.TypeResponse {
						break
					}
				}
				t.Log("the send is confirmed")
				if got := n.Broker.Usage().Stored; got != 4 {
					t.Errorf("the store has %d of the 4 confirmed messages", got)
				}
			})
		})
	}
}

// A slave loses the master. Its failover client continues on another node, and resends its message there.
// The slave then returns, and must not store that message again.
func TestSalvageStoresNoResentMessage(t *testing.T) {
	for _, name := range []string{"same master", "failover"} {
		solo.Run(t, name, func(t *testing.T) {
			n := solo.Start(t, master.Config{NoAdvisories: true})
			a, b := n.AddEdge("a"), n.AddEdge("b")
			at := func(e *solo.Edge) (address string) {
				return n.Serve(func(ctx context.Context, conn net.Conn) { _ = Serve(ctx, conn, e, Options{}) })
			}
			addressA, addressB := at(a), at(b)
			old := login(t, addressA, "c", failover(false))
			old.send("q", "1")
			a.Detach()
			synctest.Wait()
			held := old.message("q", "2")
			held.Head = wire.Head{CommandID: 99, ResponseRequired: true}
			old.write(held)
			time.Sleep(time.Second)
			p := login(t, addressB, "c", failover(true))
			p.sent = old.sent
			p.mustSucceed(held)
			p.send("q", "3")
			if name == "failover" { // the successor is on the node of the master, which crashes
				n.EndTerm()
				b.Detach()
				b.CloseClients("the node has crashed")
				n.BeginTerm()
				n.OpenGate()
			}
			<-a.Attach()
			time.Sleep(time.Second)
			if got := n.Broker.Usage().Stored; got != 3 {
				t.Errorf("the store has %d messages after the client has sent 3", got)
			}
		})
	}
}

// A slave loses the master. Its failover client resends its message on another node, and exits. After a
// planned transfer, which keeps the keys of messages that are not stored, the slave returns.
func TestSalvagePublishesNoResentMessage(t *testing.T) {
	for name, c := range map[string]struct {
		to         wire.Destination
		persistent bool
	}{
		"control persistent queue": {wire.Destination{Kind: wire.TypeQueue, Name: "q"}, true},
		"persistent topic":         {wire.Destination{Kind: wire.TypeTopic, Name: "t"}, true},
		"persistent temp queue":    {wire.Destination{Kind: wire.TypeTempQueue, Name: "d:1"}, true},
		"non-persistent queue":     {wire.Destination{Kind: wire.TypeQueue, Name: "q"}, false},
	} {
		solo.Run(t, name, func(t *testing.T) {
			checkUnstoredResend(t, c.to, c.persistent)
		})
	}
}

func checkUnstoredResend(t *testing.T, to wire.Destination, persistent bool) {
	n := solo.Start(t, master.Config{NoAdvisories: true})
	a, b := n.AddEdge("a"), n.AddEdge("b")
	at := func(e *solo.Edge) (address string) {
		return n.Serve(func(ctx context.Context, conn net.Conn) { _ = Serve(ctx, conn, e, Options{}) })
	}
	addressA, addressB := at(a), at(b)
	d, old := login(t, addressB, "d"), login(t, addressA, "c", failover(false))
	if to.Kind == wire.TypeTempQueue {
		d.mustSucceed(&wire.DestinationInfo{ConnectionID: &wire.ConnectionID{Value: "d"}, Destination: &to})
	}
	d.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "d", SessionID: 1, Value: 1}, Destination: &to, PrefetchSize: 10})
	a.Detach()
	synctest.Wait()
	held := old.message("", "once")
	held.Destination, held.Persistent, held.Head = &to, persistent, wire.Head{CommandID: 99, ResponseRequired: true}
	old.write(held)
	time.Sleep(time.Second)
	p := login(t, addressB, "c", failover(true))
	p.mustSucceed(held)
	p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: "c"}})
	p.conn.Close()
	d.mustSucceed(ack(wire.AckStandard, d.receive("once")...))
	synctest.Wait()
	n.Transfer()
	<-a.Attach()
	time.Sleep(time.Second)
	last := d.message("", "last")
	last.Destination, last.Persistent = &to, persistent
	d.write(last)
	d.receive("last")
}

// A new client reuses the message IDs of an earlier one, and never reconnects. Its slave salvages a message that is not stored.
func TestSalvageConfirmsNoDroppedMessage(t *testing.T) {
	for name, c := range map[string]struct {
		to                  wire.Destination
		persistent, salvage bool
	}{
		"control":               {wire.Destination{Kind: wire.TypeTopic, Name: "t"}, true, false},
		"persistent topic":      {wire.Destination{Kind: wire.TypeTopic, Name: "t"}, true, true},
		"persistent temp queue": {wire.Destination{Kind: wire.TypeTempQueue, Name: "d:1"}, true, true},
		"non-persistent queue":  {wire.Destination{Kind: wire.TypeQueue, Name: "q"}, false, true},
	} {
		solo.Run(t, name, func(t *testing.T) {
			n := solo.Start(t, master.Config{NoAdvisories: true})
			a, b := n.AddEdge("a"), n.AddEdge("b")
			at := func(e *solo.Edge) (address string) {
				return n.Serve(func(ctx context.Context, conn net.Conn) { _ = Serve(ctx, conn, e, Options{}) })
			}
			addressA, d := at(a), login(t, at(b), "d")
			if c.to.Kind == wire.TypeTempQueue {
				d.mustSucceed(&wire.DestinationInfo{ConnectionID: &wire.ConnectionID{Value: "d"}, Destination: &c.to})
			}
			d.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "d", SessionID: 1, Value: 1}, Destination: &c.to, PrefetchSize: 10})
			aimed := func(m *wire.Message) *wire.Message {
				m.Destination, m.Persistent = &c.to, c.persistent
				return m
			}
			p := login(t, addressA, "c", failover(false))
			p.mustSucceed(aimed(p.message("", "old")))
			p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: "c"}})
			p.conn.Close()
			d.receive("old")

			p = login(t, addressA, "c", failover(false))
			if c.salvage {
				a.Detach()
				synctest.Wait()
			}
			m := aimed(p.message("", "new"))
			m.Head = wire.Head{CommandID: 99, ResponseRequired: true}
			p.write(m)
			if time.Sleep(10 * time.Millisecond); c.salvage {
				<-a.Attach()
			}
			for {
				r, err := p.read()
				if err != nil || r.Type() == wire.TypeExceptionResponse {
					return // not confirmed
				}
				if r.Type() == wire.TypeResponse {
					break
				}
			}
			t.Log("the send is confirmed")
			d.write(aimed(d.message("", "last")))
			d.receive("new", "last")
		})
	}
}

// A new client reuses the message IDs of an earlier one, as in TestUsedIdentifiers, but sends in a transaction.
func TestUsedIdentifierInATransaction(t *testing.T) {
	for _, name := range []string{"local", "XA", "recovered XA"} {
		solo.Run(t, name, func(t *testing.T) {
			n, address := serve(t, master.Config{}, Options{})
			p := login(t, address, "c", failover(false))
			p.send("other", "old")
			p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: "c"}})
			p = login(t, address, "c", failover(false))
			x := branchID("x")
			for _, text := range []string{"1", "2"} {
				m := p.message("q", text)
				if m.TransactionID = x; name == "local" {
					m.TransactionID = p.transaction(1)
				}
				p.mustSucceed(m)
			}
			if name == "local" {
				p.finish(1, wire.CommitOnePhase)
			} else {
				if p.steps(x, wire.End, "done", wire.Prepare, "vote 0"); name != "XA" {
					n.Failover()
					p = login(t, address, "d")
				}
				p.steps(x, wire.CommitTwoPhase, "done")
			}
			p.consume("q", 1, 10)
			p.receive("1", "2")
		})
	}
}

// A new client uses the message ID of a prepared message before the transaction manager commits it.
func TestUsedIdentifierOfAPreparedMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p, x := login(t, address, "c", failover(false)), branchID("x")
		m := p.message("q", "prepared")
		m.TransactionID = x
		p.mustSucceed(m)
		p.steps(x, wire.End, "done", wire.Prepare, "vote 0")
		p = login(t, address, "c", failover(false))
		p.send("other", "new")
		p.steps(x, wire.CommitTwoPhase, "done")
		p.consume("q", 1, 10)
		p.receive("prepared")
	})
}

// Java consumers and bridges drop a message with the key of an earlier one, so a new client that reuses the ID of an
// XA message needs another key.
func TestUsedIdentifierOfAnXAMessageGetsANewKey(t *testing.T) {
	for _, name := range []string{"committed", "prepared", "recovered", "reconnected", "transacted"} {
		solo.Run(t, name, func(t *testing.T) {
			n, address := serve(t, master.Config{}, Options{})
			p, x := login(t, address, "c", failover(false)), branchID("x")
			m := p.message("q", "m")
			m.TransactionID = x
			p.mustSucceed(m)
			p.steps(x, wire.End, "done", wire.Prepare, "vote 0")
			switch name {
			case "committed":
				p.steps(x, wire.CommitTwoPhase, "done")
			case "recovered":
				n.Failover()
			}
			p = login(t, address, "c", failover(name == "reconnected"))
			if m = p.message("q", "m"); name == "transacted" {
				m.TransactionID = p.transaction(1)
			}
			if p.mustSucceed(m); name == "transacted" {
				p.finish(1, wire.CommitOnePhase)
			}
			p.steps(x, wire.CommitTwoPhase, "done")
			p.consume("q", 1, 10)
			if got := p.receive("m", "m"); keyOf(got[0].Message.MessageID) == keyOf(got[1].Message.MessageID) {
				t.Errorf("both messages have the key %v", got[0].Message.MessageID)
			}
		})
	}
}

// A client without failover keeps a used ID, so two prepared messages can have one key.
func TestUsedIdentifierOfTwoPreparedMessages(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p, x, y := login(t, address, "c", failover(false)), branchID("x"), branchID("y")
		p.sendInBranch(x, "first")
		p.steps(x, wire.Prepare, "vote 0")
		p = login(t, address, "c")
		p.sendInBranch(y, "second")
		p.steps(y, wire.Prepare, "vote 0", wire.Rollback, "done")
		p = login(t, address, "c", failover(false))
		p.send("out", "third")
		p.steps(x, wire.CommitTwoPhase, "done")
		p.send("out", "last")
		p.consume("out", 1, 10)
		p.receive("third", "first", "last")
	})
}
