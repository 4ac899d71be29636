package stomp

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// withDeliveries returns a STOMP 1.1 session whose subscription has the deliveries 1 to n, all with one message id.
func withDeliveries(n uint64) (*session, *subscription) {
	s, sub := &session{version: frame.V11}, &subscription{number: 1}
	s.register(sub)
	for id := range n {
		s.expectAck(sub, &broker.Delivery{ID: id + 1, Message: &message.Message{ID: "same"}})
	}
	return s, sub
}

// Before STOMP 1.2, an ACK names a message id, which several messages may share. The ACK then
// applies to the oldest of them.
func TestAckOfSharedMessageIDTakesTheOldest(t *testing.T) {
	for _, tx := range []*transaction{nil, {}} {
		s, _ := withDeliveries(4)
		for want := uint64(1); want <= 4; want++ {
			u, _ := s.byMessageID("same", nil)
			if u.id != want {
				t.Fatalf("the ACK takes delivery %d, want %d", u.id, want)
			}
			s.settle(u, true, tx)
		}
	}
}

func TestCumulativeAckAfterANackInOneTransaction(t *testing.T) {
	s, sub := withDeliveries(4)
	tx := new(transaction)
	for _, id := range []uint64{2, 3} {
		u, _ := sub.find(id)
		s.settle(u, id == 3, tx)
	}
	s.release(tx, true)
	if u, _ := sub.open.First(); u.id != 4 || sub.staged.Len() > 0 || s.mu.names.Len() != 1 {
		t.Errorf("%d deliveries from %d on are left, want only the last", s.mu.names.Len(), u.id)
	}
}

// The cumulative acknowledgement of b skips the message that a holds. b acknowledges it after the abort of a.
func TestAckAfterAnotherTransactionAborts(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{}, nil)
		c := h.login()
		c.send("SUBSCRIBE\nid:s\ndestination:/queue/q\nack:client\n\n^@")
		for range 2 {
			c.send("SEND\ndestination:/queue/q\npersistent:true\n\nm^@")
			c.want(frame.Message)
		}
		ack := func(tx string, i int) string { return "ACK\ntransaction:" + tx + "\nid:" + c.acks[i] + "\n\n^@" }
		c.send("BEGIN\ntransaction:a\n\n^@BEGIN\ntransaction:b\n\n^@" + ack("a", 0) + ack("b", 1) + "ABORT\ntransaction:a\nreceipt:r\n\n^@")
		c.want(frame.Receipt)
		c.send(ack("b", 0) + "COMMIT\ntransaction:b\nreceipt:r\n\n^@")
		c.want(frame.Receipt)
		if q, _ := h.log.Broker.Destination(message.Destination{Kind: message.Queue, Name: "q"}); q.Pending != 0 {
			t.Errorf("the queue has %d messages", q.Pending)
		}
	})
}

// A refused ACK leaves the message outstanding, and fails its own transaction.
func TestAckOfAMessageThatATransactionHolds(t *testing.T) {
	const (
		held  = "BEGIN\ntransaction:a\n\n^@ACK\ntransaction:a\nid:${ack1}\n\n^@"
		abort = "ABORT\ntransaction:a\n\n^@"
		plain = "ACK\nid:${ack1}\n\n^@"
		other = "BEGIN\ntransaction:b\n\n^@ACK\ntransaction:b\nid:${ack1}\n\n^@SEND\ntransaction:b\ndestination:/queue/result\n\nresult^@COMMIT\ntransaction:b\n\n^@"
		block = "SEND\ndestination:/queue/new\npersistent:true\n\nm^@"
	)
	for name, tc := range map[string]struct{ frames, empty string }{
		"again":                  {plain + abort + plain, "q"},
		"behind a blocked send":  {block + abort + plain, "q"},
		"in another transaction": {other, "result"},
	} {
		solo.Run(t, name, func(t *testing.T) {
			h := newTestServer(t, master.Limits{}, nil)
			c := h.login()
			c.send("SUBSCRIBE\nid:s\ndestination:/queue/q\nack:client-individual\n\n^@SEND\ndestination:/queue/q\npersistent:true\n\nm^@")
			c.want(frame.Message)
			h.log.Hold(true, false)
			c.send(held)
			time.Sleep(100 * time.Millisecond)
			c.send(tc.frames)
			time.Sleep(100 * time.Millisecond)
			h.log.Hold(false, false)
			time.Sleep(time.Second)
			if n := pendingIn(h, tc.empty); n != 0 {
				t.Errorf("the queue %s has %d messages", tc.empty, n)
			}
		})
	}
}

func pendingIn(h *testServer, name string) int {
	q, _ := h.log.Broker.Destination(message.Destination{Kind: message.Queue, Name: name})
	return int(q.Pending)
}

func TestAckAfterUnsubscribeFailsItsTransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{}, nil)
		c := h.dial()
		c.send("CONNECT\n\n^@")
		c.want(frame.Connected)
		c.send("SUBSCRIBE\ndestination:/topic/control\n\n^@SUBSCRIBE\ndestination:/queue/q\nack:client\n\n^@SEND\ndestination:/queue/q\npersistent:true\n\nm^@")
		id := c.want(frame.Message).Value("message-id")
		c.send("UNSUBSCRIBE\ndestination:/queue/q\n\n^@BEGIN\ntransaction:a\n\n^@ACK\ntransaction:a\nmessage-id:" + id + "\n\n^@SEND\ntransaction:a\ndestination:/queue/result\npersistent:true\n\nr^@COMMIT\ntransaction:a\nreceipt:r\n\n^@")
		c.want(frame.Error)
		c.want(frame.Error)
		time.Sleep(time.Second)
		if q, r := pendingIn(h, "q"), pendingIn(h, "result"); q != 1 || r != 0 {
			t.Errorf("q has %d, result has %d", q, r)
		}
	})
}

func TestCumulativeAckFollowsAnAbort(t *testing.T) {
	for name, hold := range map[string]bool{"free": false, "blocked": true} {
		solo.Run(t, name, func(t *testing.T) {
			h := newTestServer(t, master.Limits{}, nil)
			c := h.login()
			c.send("SUBSCRIBE\nid:s\ndestination:/queue/q\nack:client\n\n^@")
			for range 2 {
				c.send("SEND\ndestination:/queue/q\npersistent:true\n\nm^@")
				c.want(frame.Message)
			}
			c.send("BEGIN\ntransaction:a\n\n^@ACK\ntransaction:a\nreceipt:x\nid:" + c.acks[0] + "\n\n^@")
			c.want(frame.Receipt)
			h.log.Hold(hold, false)
			c.send("SEND\ndestination:/queue/new\npersistent:true\n\nm^@ABORT\ntransaction:a\n\n^@ACK\nreceipt:r\nid:" + c.acks[1] + "\n\n^@")
			time.Sleep(100 * time.Millisecond)
			h.log.Hold(false, false)
			c.want(frame.Receipt)
			time.Sleep(time.Second)
			if q := pendingIn(h, "q"); q != 0 {
				t.Errorf("q has %d", q)
			}
		})
	}
}

// No ABORT waits, so the ACK has to overtake the blocked SEND.
func TestCumulativeAckOvertakesBesideATransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{InFlight: 4 << 10}, nil)
		c := h.login()
		c.send("SUBSCRIBE\nid:s\ndestination:/queue/q\nack:client\n\n^@")
		for range 2 {
			c.send("SEND\ndestination:/queue/q\npersistent:false\n\nm^@")
			c.want(frame.Message)
		}
		c.send("BEGIN\ntransaction:a\n\n^@ACK\ntransaction:a\nreceipt:x\nid:" + c.acks[0] + "\n\n^@")
		c.want(frame.Receipt)
		h.log.Hold(true, false)
		c.send(strings.Repeat("SEND\ndestination:/queue/b\npersistent:true\n\n"+strings.Repeat("x", 3000)+"^@", 2) + "ACK\nid:" + c.acks[1] + "\n\n^@")
		time.Sleep(2 * time.Second)
		if n := pendingIn(h, "q"); n != 1 {
			t.Errorf("q has %d, want 1: the ACK waits behind the SEND", n)
		}
		h.log.Hold(false, false)
	})
}

func TestAutoAckAfterUnrelatedUnsubscribe(t *testing.T) {
	for name, extra := range map[string]string{"control": "", "unsubscribed": "SUBSCRIBE\nid:o\ndestination:/queue/empty\nack:client\n\n^@UNSUBSCRIBE\nid:o\n\n^@"} {
		solo.Run(t, name, func(t *testing.T) {
			h := newTestServer(t, master.Limits{}, nil)
			c := h.dial()
			c.send("CONNECT\naccept-version:1.1\nhost:x\n\n^@")
			c.want(frame.Connected)
			c.send(extra + "SUBSCRIBE\nid:s\ndestination:/queue/q\n\n^@SEND\ndestination:/queue/q\npersistent:true\n\nm^@")
			id := c.want(frame.Message).Value("message-id")
			c.send("BEGIN\ntransaction:a\n\n^@ACK\ntransaction:a\nsubscription:s\nmessage-id:" + id + "\n\n^@SEND\ntransaction:a\ndestination:/queue/result\npersistent:true\n\nr^@COMMIT\ntransaction:a\nreceipt:r\n\n^@")
			time.Sleep(time.Second)
			if q, r := pendingIn(h, "q"), pendingIn(h, "result"); q != 0 || r != 1 {
				t.Errorf("q has %d, result has %d", q, r)
			}
		})
	}
}

// The second commit fails, and its ERROR waits behind the first commit while the third runs.
func TestCumulativeAckSkipsAFailedCommit(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{}, nil)
		c := h.login()
		c.send("SUBSCRIBE\nid:s\ndestination:/queue/in\nack:client\n\n^@")
		for range 3 {
			c.send("SEND\ndestination:/queue/in\npersistent:true\n\nm^@")
			c.want(frame.Message)
		}
		c.send("SEND\ndestination:/queue/out\npersistent:true\nreceipt:r\n\ncreates the queue^@")
		c.want(frame.Receipt)
		h.log.Hold(true, false)
		for i, header := range []string{"", "expires:soon\n", ""} {
			c.send("BEGIN\ntransaction:t\n\n^@SEND\ntransaction:t\ndestination:/queue/out\npersistent:true\n" + header +
				"\nresult^@ACK\ntransaction:t\nid:" + c.acks[i] + "\n\n^@COMMIT\ntransaction:t\n\n^@")
		}
		synctest.Wait()
		h.log.Hold(false, false)
		for _, err := c.read(); err == nil; _, err = c.read() {
		}
		if synctest.Wait(); pendingIn(h, "in")+pendingIn(h, "out") != 4 {
			t.Errorf("3 messages have become %d inputs and %d results", pendingIn(h, "in"), pendingIn(h, "out")-1)
		}
	})
}

// The copies of a message have one id, and an ACK of STOMP 1.0 names no subscription.
func TestAckWithoutSubscriptionTakesTheFirstCopy(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{}, nil)
		c := h.dial()
		c.send("CONNECT\n\n^@")
		c.want("CONNECTED")
		const queues = "abcdefgh"
		c.send("SEND\npersistent:true\nreceipt:r\ndestination:/queue/" + strings.Join(strings.Split(queues, ""), ",/queue/") + "\n\n^@")
		c.want("RECEIPT")
		var id string
		for _, q := range strings.Split(queues, "") {
			c.send("SUBSCRIBE\nack:client\ndestination:/queue/" + q + "\n\n^@")
			id = strings.Clone(c.want("MESSAGE").Value("message-id"))
		}
		for _, q := range strings.Split(queues, "") {
			c.send("ACK\nreceipt:r\nmessage-id:" + id + "\n\n^@")
			c.want("RECEIPT")
			if synctest.Wait(); pendingIn(h, q) != 0 {
				t.Fatalf("the ACK for queue %s has taken another copy", q)
			}
		}
	})
}

// An AMQP sender chooses its message ids, and may pad them or use characters that STOMP cannot encode.
func TestAckOfPaddedMessageID(t *testing.T) {
	for _, version := range []string{"1.0", "1.1"} {
		solo.Test(t, func(t *testing.T) {
			h := newTestServer(t, master.Limits{}, nil)
			c := h.dial()
			c.send("CONNECT\naccept-version:" + version + "\n\n^@SUBSCRIBE\nid:s\nack:client\ndestination:/queue/q\n\n^@")
			c.want("CONNECTED")
			sender, err := h.log.Broker.Connect(broker.ConnInfo{}, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer sender.Close()
			for _, id := range []string{"ID:7  ", "a\nb", "a\rb", "a\x00b\x00", "\n"} {
				if err := sender.Send(broker.Producer{}, &message.Message{ID: id, Destination: message.Destination{Kind: message.Queue, Name: "q"}}, nil, nil); err != nil {
					t.Fatal(err)
				}
				c.send("ACK\nreceipt:r\nmessage-id:" + strings.ReplaceAll(c.want("MESSAGE").Value("message-id"), "\n", `\n`) + "\n\n^@")
				c.want("RECEIPT")
			}
		})
	}
}
