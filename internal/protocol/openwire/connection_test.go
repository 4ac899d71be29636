package openwire

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestLogin(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{Login: func(user, password, _ string) (string, error) {
			if password != "secret" {
				return "", errors.New("wrong password; the client must not see this text")
			}
			return user, nil
		}})
		p := dial(t, address, wire.Options{})
		info := func(id, password string) *wire.ConnectionInfo {
			return &wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: id}, ClientID: "client", Password: password}
		}
		if e := p.mustFail(info("c1", "guess")); e.Class != "java.lang.SecurityException" || strings.Contains(e.Message, "wrong") {
			t.Errorf("%+v", e)
		}
		if d, err := p.read(); err != io.EOF {
			t.Errorf("got %v, %v after the refused login, want EOF", d, err)
		}
		dial(t, address, wire.Options{}).mustSucceed(info("c2", "secret"))
		if e := dial(t, address, wire.Options{}).mustFail(info("c3", "secret")); e.Class != "javax.jms.InvalidClientIDException" {
			t.Errorf("login with a client id in use: %+v", e)
		}
		if e := dial(t, address, wire.Options{}).mustFail(&wire.SessionInfo{}); !strings.Contains(e.Message, "before the ConnectionInfo") {
			t.Errorf("a session before the login: %+v", e)
		}
	})
}

// TestVersions sends and receives in every version and encoding.
func TestVersions(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		for version := int32(1); version <= wire.Newest; version++ {
			p := dial(t, address, wire.Options{Version: version, Tight: version%2 == 0, Cache: version%3 == 0, CacheSize: 1024})
			p.id = "c"
			p.mustSucceed(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "c"}})
			p.send("q", "hello")
			p.consume("q", 1, 10)
			p.mustSucceed(ack(wire.AckStandard, p.receive("hello")...))
			p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: "c"}})
		}
	})
}

// TestAcknowledgements checks each acknowledgement type.
func TestAcknowledgements(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("q", "1", "2", "3", "4", "5", "6")
		id := p.consume("q", 1, 2)
		first := p.receive("1", "2")
		p.mustSucceed(ack(wire.AckDelivered, first...)) // restores prefetch credit and removes nothing
		second := p.receive("3", "4")
		p.mustSucceed(ack(wire.AckIndividual, first[0], second[0])) // acknowledges only "3"
		five := p.receive("5")
		poison := ack(wire.AckPoison, second[1])
		poison.PoisonCause = &wire.Throwable{Class: "java.lang.Throwable", Message: "too often"}
		p.mustSucceed(poison)
		six := p.receive("6")
		p.mustSucceed(ack(wire.AckStandard, first...))
		p.mustSucceed(ack(wire.AckRedelivered, five...)) // the client redelivers the message locally
		late := ack(wire.AckStandard, five...)
		late.FirstMessageID, late.LastMessageID = &wire.MessageID{BrokerSequenceID: 7}, &wire.MessageID{BrokerSequenceID: 8}
		p.mustSucceed(late) // refers to an earlier connection and is ignored
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: five[0].Message.MessageID.BrokerSequenceID})
		p.consume("q", 2, 10)
		p.receive("5+1", "6")
		p.consume("ActiveMQ.DLQ", 3, 10)
		dead := p.receive("4")[0].Message
		if m, err := wire.DecodeMap(dead.Properties); err != nil || !strings.Contains(propertiesText(m), "too often") {
			t.Errorf("dead-lettered message has properties %v, %v, want the poison cause", m, err)
		}
		_ = six
	})
}

func propertiesText(all []wire.Property) string {
	var b strings.Builder
	for _, p := range all {
		if s, ok := p.Value.(string); ok {
			b.WriteString(p.Name + "=" + s + "\n")
		}
	}
	return b.String()
}

// TestRollback checks that the client keeps its messages after a rollback, and that the
// transaction's sends are discarded.
func TestRollback(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("q", "1", "2")
		id := p.consume("q", 1, 10)
		got := p.receive("1", "2")
		for _, step := range []wire.TransactionStep{wire.Rollback, wire.CommitOnePhase} {
			tx := &wire.LocalTransactionID{Value: int64(step), ConnectionID: wire.ConnectionID{Value: "c"}}
			p.write(&wire.TransactionInfo{TransactionID: tx, Step: wire.Begin})
			m := p.message("out", "in "+map[wire.TransactionStep]string{wire.Rollback: "vain", wire.CommitOnePhase: "time"}[step])
			m.TransactionID = tx
			p.write(m)
			a := ack(wire.AckStandard, got...)
			a.TransactionID = tx
			p.write(a)
			p.mustSucceed(&wire.TransactionInfo{TransactionID: tx, Step: step})
		}
		p.consume("out", 2, 10)
		p.receive("in time")
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.DeliveredUnknown})
		p.send("q", "3")
		p.consume("q", 3, 10)
		p.receive("3") // 1 and 2 are consumed
	})
}

// TestRefusedInTransaction checks that the commit reports the failure of an asynchronous send.
func TestRefusedInTransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{Limits: master.Limits{MessageSize: 100}}, Options{})
		p := login(t, address, "c")
		tx := &wire.LocalTransactionID{Value: 1}
		for _, text := range []string{"short", strings.Repeat("long", 100)} {
			m := p.message("q", text)
			m.TransactionID = tx
			p.write(m)
		}
		if e := p.mustFail(&wire.TransactionInfo{TransactionID: tx, Step: wire.CommitOnePhase}); e.Class != "javax.jms.TransactionRolledBackException" {
			t.Errorf("%+v", e)
		}
		p.send("q", "next")
		p.consume("q", 1, 10)
		p.receive("next")
	})
}

// TestPull pulls messages one at a time.
func TestPull(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		id := p.consume("q", 1, 0)
		pull := &wire.MessagePull{ConsumerID: id, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, Timeout: -1}
		p.mustSucceed(pull)
		p.receive("nothing")
		pull.Timeout = 0 // wait forever
		p.mustSucceed(pull)
		p.send("q", "1", "2")
		p.receive("1")
		pull.Timeout = 60000
		p.mustSucceed(pull)
		p.receive("2")
	})
}

// TestPullBrowser checks that a browser receives its messages regardless of pulls, and that a pull
// after the last message gets an empty dispatch.
func TestPullBrowser(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("q", "1", "2")
		id := &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}
		p.mustSucceed(&wire.ConsumerInfo{ConsumerID: id, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, Browser: true})
		for _, texts := range [][]string{{"1", "2", "nothing"}, {"nothing"}} {
			p.mustSucceed(&wire.MessagePull{ConsumerID: id, Timeout: -1})
			p.receive(texts...)
		}
	})
}

// TestBrowseSeveral browses several queues with one browser, by name and by wildcard.
func TestBrowseSeveral(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("a.1", "1", "2")
		p.send("a.2", "3")
		p.send("b", "4")
		for i, c := range []struct {
			name string
			want []string
		}{
			{"b,a.1", []string{"4", "1", "2"}},
			{"a.*", []string{"1", "2", "3"}},
			{"a.2,new,b", []string{"3", "4"}},
			{"c.>", nil},
		} {
			p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: int64(i)},
				Destination: &wire.Destination{Kind: wire.TypeQueue, Name: c.name}, PrefetchSize: 1, Browser: true})
			for _, text := range c.want {
				p.mustSucceed(ack(wire.AckStandard, p.receive(text)...))
			}
			p.receive("nothing")
		}
	})
}

// TestPullPastTooLong checks that a pull skips a message that exceeds the client's frame size.
func TestPullPastTooLong(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		login(t, address, "sender").send("q", strings.Repeat("x", 5000), "short")
		p := dial(t, address, wire.Options{Version: wire.Newest, MaxFrameSize: 3000})
		p.id = "c"
		p.mustSucceed(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "c"}})
		p.mustSucceed(&wire.MessagePull{ConsumerID: p.consume("q", 1, 0)})
		p.receive("short")
	})
}

// TestPullOfDuplicates checks that the broker delivers another message, without a new pull, if a
// pull after a failover returned a duplicate. It covers pulls outside and inside a transaction.
func TestPullOfDuplicates(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, p := sendAndReconnect(t, "1", "2", "3")
		p.mustSucceed(&wire.MessagePull{ConsumerID: p.consume("q", 1, 0)})
		p.mustSucceed(duplicateAck(p.receive("1+1")[0]))
		expected := ack(wire.AckDelivered, p.receive("2+1")...)
		expected.FirstMessageID = nil
		p.mustSucceed(expected)
		p.receive("3+1")
	})
}

// After a failover, a client with individual acknowledgements acknowledges the redelivered messages
// of its open transaction automatically, and does not pull again. Later transactions receive only
// the messages that they pull.
func TestPullOfIndividuallyConfirmedDuplicates(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, _ := reconnected(t, "1", "2", "3")
		id := p.consume("q", 1, 0)
		p.mustSucceed(&wire.MessagePull{ConsumerID: id})
		p.ackEach(1, p.receive("1+1")...)
		second := p.receive("2+1")
		p.finish(1, wire.CommitOnePhase)
		p.ackEach(2, second...)
		p.finish(2, wire.CommitOnePhase)
		p.consume("q", 2, 10)
		if got := p.receive("3+1")[0].ConsumerID; *got == *id {
			t.Error("the consumer got a message that it had not pulled")
		}
	})
}

// TestRefusedConsumer checks that declining an oversized delivery does not panic if the consumer
// has no subscription because the subscription was refused after the delivery.
func TestRefusedConsumer(t *testing.T) {
	new(consumer).decline(&broker.Delivery{}, wire.ErrTooBig)
}

// TestReplay imitates the failover transport on a new connection: consumers start with a prefetch
// of 0, and unanswered commands are resent.
func TestReplay(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		failover := func(info *wire.ConnectionInfo) { info.FaultTolerant = true }
		p := login(t, address, "c", failover)
		p.send("q", "1")
		m := p.message("q", "2")
		p.mustSucceed(m)
		id := p.consume("q", 1, 10)
		old := p.receive("1", "2")
		n.Failover()

		p = dial(t, address, wire.Options{})
		p.id, p.sent = "c", 2
		p.write(&wire.ConnectionControl{FaultTolerant: true})
		p.write(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "c"}, ClientID: "c", FaultTolerant: true, FailoverReconnect: true})
		p.consume("q", 1, 0)
		p.mustSucceed(m) // resend
		p.mustSucceed(&wire.ConsumerControl{ConsumerID: id, Prefetch: 10})
		resent := p.receive("1+1", "2+1")
		// A transaction that was open during the failover acknowledges the copies that were delivered
		// before the failover.
		for _, d := range resent {
			p.mustSucceed(ack(wire.AckDelivered, d))
		}
		tx := &wire.LocalTransactionID{Value: 1}
		a := ack(wire.AckStandard, old...)
		a.TransactionID = tx
		p.mustSucceed(a)
		p.mustSucceed(&wire.TransactionInfo{TransactionID: tx, Step: wire.CommitOnePhase})
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.DeliveredUnknown})
		p.send("q", "3")
		p.consume("q", 2, 10)
		p.receive("3")
	})
}

// TestTakeover reconnects a client before the broker has noticed that its old connection is lost.
func TestTakeover(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		old := login(t, address, "c")
		old.send("q", "1")
		old.consume("q", 1, 10)
		old.receive("1")
		p := login(t, address, "c")
		if d, err := old.read(); err == nil {
			t.Errorf("the old connection is still open and received %v", d.Type())
		}
		p.consume("q", 1, 10)
		p.receive("1+1")
	})
}

// TestDuplicate rejects a message as a duplicate, as a Java client does after a failover. The
// application's listener may have failed to process the first delivery, so the broker dead-letters
// the message once the consumer makes progress.
func TestDuplicate(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address, p := sendAndReconnect(t, "1", "2", "3")
		p.consume("q", 1, 10)
		got := p.receive("1+1", "2+1", "3+1")
		p.mustSucceed(duplicateAck(got[0]))
		p.mustSucceed(ack(wire.AckStandard, got[1]))
		p.conn.Close()
		p = login(t, address, "d")
		p.consume("q", 1, 10)
		p.receive("3+1")
		p.consume("ActiveMQ.DLQ", 2, 10)
		p.receive("1")
	})
}

// TestUnknownInTransaction acknowledges, in transactions, messages that were not delivered on this
// connection. Another consumer will receive those messages, so the commit must fail.
func TestUnknownInTransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("q", "1")
		id := p.consume("q", 1, 10)
		got := p.receive("1")
		for n, change := range []func(*wire.MessageAck){
			func(a *wire.MessageAck) { a.ConsumerID = &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 99} },
			func(a *wire.MessageAck) { a.LastMessageID = nil },
			func(a *wire.MessageAck) {
				a.FirstMessageID, a.LastMessageID = nil, &wire.MessageID{BrokerSequenceID: 7}
			},
		} {
			tx := &wire.LocalTransactionID{Value: int64(n + 1)}
			a := ack(wire.AckStandard, got...)
			a.TransactionID = tx
			change(a)
			p.write(a)
			if e := p.mustFail(&wire.TransactionInfo{TransactionID: tx, Step: wire.CommitOnePhase}); e.Class != "javax.jms.TransactionRolledBackException" {
				t.Errorf("case %d: %+v", n, e)
			}
		}
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
		p.consume("q", 2, 10)
		p.receive("1")
	})
}

// TestDuplicateInTransaction rejects a duplicate in a transacted session. The transaction that
// first received the message may have been rolled back, so the message must come again.
func TestDuplicateInTransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, p := sendAndReconnect(t, "1", "2")
		p.consume("q", 1, 10)
		got := p.receive("1+1", "2+1")
		p.mustSucceed(duplicateAck(got[0]))
		tx := &wire.LocalTransactionID{Value: 1}
		a := ack(wire.AckStandard, got[1])
		a.TransactionID = tx
		p.write(a)
		p.mustSucceed(&wire.TransactionInfo{TransactionID: tx, Step: wire.CommitOnePhase})
		p.receiveAlias("1+1")
	})
}

// TestDuplicateAtTheEnd closes a consumer that has rejected a message as a duplicate, before the
// broker can determine whether the first delivery was processed. The message is redelivered.
func TestDuplicateAtTheEnd(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, p := sendAndReconnect(t, "1")
		id := p.consume("q", 1, 10)
		got := p.receive("1+1")
		p.mustSucceed(duplicateAck(got[0]))
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: got[0].Message.MessageID.BrokerSequenceID})
		p.consume("q", 2, 10)
		p.receive("1+1")
	})
}

// TestLogoutWaitsForAcks checks that the response to a connection's RemoveInfo is sent only after
// its acknowledgements are in the log.
func TestLogoutWaitsForAcks(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("q", "1")
		p.consume("q", 1, 10)
		got := p.receive("1")
		n.Hold(true, false)
		p.write(ack(wire.AckStandard, got...))
		p.command++
		p.write(&wire.RemoveInfo{CommandID: p.command, ResponseRequired: true, ObjectID: &wire.ConnectionID{Value: "c"}})
		p.write(&wire.KeepAliveInfo{ResponseRequired: true})
		p.expect(wire.TypeKeepAliveInfo) // no response has arrived yet
		n.Hold(false, false)
		p.expect(wire.TypeResponse)
	})
}

// TestBrowserWaitsForAcks opens a browser right after an acknowledgement in another session. The
// browser waits for the acknowledgement and does not show the message.
func TestBrowserWaitsForAcks(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("q", "1")
		p.consume("q", 1, 10)
		got := p.receive("1")
		n.Hold(true, false)
		p.write(ack(wire.AckStandard, got...))
		p.command++
		p.write(&wire.ConsumerInfo{CommandID: p.command, ResponseRequired: true, ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 2, Value: 1},
			Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 10, Browser: true})
		p.write(&wire.KeepAliveInfo{ResponseRequired: true})
		p.expect(wire.TypeKeepAliveInfo) // no response has arrived yet
		n.Hold(false, false)
		if r, ok := p.response().(*wire.Response); !ok {
			t.Errorf("got %+v for the browser, want a Response", r)
		}
		p.receive("nothing")
	})
}

// TestTemporary checks that a client receives advisories when its temporary queue is created and
// deleted.
func TestTemporary(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: -1, Value: 1}, PrefetchSize: 1000, NoLocal: true,
			Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic"}})
		temp := &wire.Destination{Kind: wire.TypeTempQueue, Name: "c:1"}
		var got []uint8
		for _, operation := range []uint8{wire.AddDestination, wire.RemoveDestination} {
			p.mustSucceed(&wire.DestinationInfo{ConnectionID: &wire.ConnectionID{Value: "c"}, Destination: temp, OperationType: operation})
			for len(got) == 0 || got[len(got)-1] != operation { // an existing destination may be advised twice
				info, ok := p.next().Message.DataStructure.(*wire.DestinationInfo)
				if !ok || *info.Destination != *temp {
					t.Fatalf("unexpected advisory structure %+v", info)
				}
				got = append(got, info.OperationType)
			}
		}
	})
}

// TestEmptyCommands sends every structure of the protocol with all fields empty. The broker must
// answer each one or close the connection.
func TestEmptyCommands(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		o := wire.Options{Version: wire.Newest}
		seen := 0
		for kind := range 256 {
			if wire.Type(kind).String() == fmt.Sprint("type ", kind) {
				continue // no structure has this type
			}
			frame := make([]byte, 1, 200)
			frame[0] = byte(kind)
			d, err := wire.Decode(frame, o, wire.Default())
			for ; err != nil && len(frame) < cap(frame); d, err = wire.Decode(frame, o, wire.Default()) {
				frame = append(frame, 0)
			}
			if err != nil {
				continue
			}
			seen++
			p := login(t, address, fmt.Sprint("c", kind))
			if command, ok := d.(wire.Command); ok {
				command.Header().ResponseRequired = true
			}
			p.write(d)
			p.write(&wire.KeepAliveInfo{ResponseRequired: true})
			for {
				if got, err := p.read(); err != nil || got.Type() == wire.TypeKeepAliveInfo {
					break
				}
			}
			p.conn.Close()
		}
		if seen < 40 {
			t.Errorf("only %d structures were sent", seen)
		}
	})
}

// TestManyTransactions runs more than maxTransactions transactions in sequence.
func TestManyTransactions(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		for i := range int64(maxTransactions + 1) {
			tx := &wire.LocalTransactionID{Value: i}
			p.mustSucceed(&wire.TransactionInfo{TransactionID: tx, Step: wire.Begin})
			m := p.message("q", "m")
			m.TransactionID = tx
			p.mustSucceed(m)
			p.mustSucceed(&wire.TransactionInfo{TransactionID: tx, Step: wire.Rollback})
		}
	})
}

func TestWindowOfARestoredProducerIsReopened(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, _ := reconnected(t, "1")
		id := func(n int64) *wire.ProducerID { return &wire.ProducerID{ConnectionID: p.id, SessionID: 2, Value: n} }
		p.write(&wire.ProducerInfo{ProducerID: id(1)}, &wire.ProducerInfo{ProducerID: id(2), WindowSize: 5000})
		if got := p.expect(wire.TypeProducerAck).(*wire.ProducerAck); got.Size != 5000 || *got.ProducerID != *id(2) {
			t.Errorf("got %+v, want one window", got)
		}
		p.send("q", "ends the replay")
		p.mustSucceed(&wire.ProducerInfo{ProducerID: id(9), WindowSize: 5000}) // a ProducerAck would precede the response
	})
}

// TestWindow checks that a producer with a window receives a ProducerAck for a refused message.
// Otherwise the producer would eventually block forever.
func TestWindow(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		bad := p.message(",", "m")
		p.mustSucceed(&wire.ProducerInfo{ProducerID: bad.ProducerID, WindowSize: 5000})
		p.write(bad)
		p.expect(wire.TypeConnectionError)
		p.expect(wire.TypeProducerAck)
		tx := &wire.LocalTransactionID{Value: 1}
		bad.TransactionID = tx
		p.write(bad)
		p.expect(wire.TypeProducerAck)
		p.mustFail(&wire.TransactionInfo{TransactionID: tx, Step: wire.CommitOnePhase})
	})
}
