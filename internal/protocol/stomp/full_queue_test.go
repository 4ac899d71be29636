package stomp

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// fillQueue returns a server whose queue q is full with the message "1".
func fillQueue(t *testing.T) *testServer { return fillQueueWithTimeout(t, 0) }

func fillQueueWithTimeout(t *testing.T, sendTimeout time.Duration) *testServer {
	p := policy.Default()
	p.QueueMessages = 1
	h := &testServer{t: t, log: solo.Start(t, master.Config{Limits: master.Limits{SendTimeout: sendTimeout}, Policies: policy.Set{Default: &policy.Entry{Policy: p}}})}
	h.address = h.log.Serve(func(ctx context.Context, conn net.Conn) { _ = Serve(ctx, conn, h.log.Clients(), h.opt) })
	c := h.login()
	c.send("SEND\ndestination:/queue/q\npersistent:true\nreceipt:1\n\n1^@")
	c.want("RECEIPT")
	return h
}

// As with ActiveMQ, an application gets no error at a full queue.
func TestSendWaitsUntilThereIsSpace(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := fillQueue(t)
		c, reader := h.login(), h.login()
		c.send("SEND\ndestination:/queue/q\npersistent:true\nreceipt:2\n\n2^@")
		time.Sleep(5 * time.Minute)
		reader.send("SUBSCRIBE\nid:1\ndestination:/queue/q\n\n^@")
		reader.want("MESSAGE")
		c.want("RECEIPT")
	})
}

// A client that has given up waiting for its receipt sends the message again.
func TestBlockedSendEndsWithoutItsClient(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := fillQueue(t)
		c, reader := h.login(), h.login()
		c.send("SEND\ndestination:/queue/q\npersistent:true\nreceipt:2\n\nabandoned^@")
		time.Sleep(time.Minute)
		c.Close()
		time.Sleep(15 * time.Second)
		reader.send("SUBSCRIBE\nid:1\ndestination:/queue/q\n\n^@")
		reader.want("MESSAGE")
		reader.send("SEND\ndestination:/queue/q\npersistent:true\n\nrepeated^@")
		if got := string(reader.want("MESSAGE").Body); got != "repeated" {
			t.Errorf("received %q, want the repeated message", got)
		}
	})
}

func TestDisconnectWaitsForABlockedSend(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		c := fillQueueWithTimeout(t, 10*time.Second).login()
		c.send("SUBSCRIBE\nid:1\ndestination:/queue/q\n\n^@")
		c.want("MESSAGE")
		c.send("UNSUBSCRIBE\nid:1\n\n^@SEND\ndestination:/queue/q\npersistent:true\nreceipt:2\n\n2^@")
		c.want("RECEIPT") // an edge now pipelines the sends to q
		c.send("SEND\ndestination:/queue/q\npersistent:true\nreceipt:3\n\n3^@DISCONNECT\nreceipt:bye\n\n^@")
		c.want("ERROR")
	})
}

// The messages of a subscription follow its receipt, and thus the receipt of the SEND.
func TestSubscribeBehindABlockedSendHoldsNoMessages(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := fillQueue(t)
		c, other := h.login(), h.login()
		other.send("SUBSCRIBE\nid:1\ndestination:/queue/q\n\n^@")
		other.want("MESSAGE")
		other.send("UNSUBSCRIBE\nid:1\nreceipt:1\n\n^@")
		other.want("RECEIPT")
		c.send("SEND\ndestination:/queue/q\npersistent:true\nreceipt:2\n\n2^@")
		c.want("RECEIPT") // an edge now pipelines the sends to q
		c.send("SEND\ndestination:/queue/q\npersistent:true\nreceipt:3\n\n3^@SUBSCRIBE\nid:1\ndestination:/queue/q\nreceipt:4\n\n^@")
		time.Sleep(time.Second)
		other.send("SUBSCRIBE\nid:1\ndestination:/queue/q\n\n^@")
		other.want("MESSAGE")
		for _, want := range []string{"3", "4"} {
			if got := c.want("RECEIPT").Value("receipt-id"); got != want {
				t.Fatalf("receipt %s, want %s", got, want)
			}
		}
	})
}

func TestNoMessageOvertakesACommitThatALimitRefuses(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := fillQueueWithTimeout(t, 10*time.Second)
		c, r := h.login(), h.login()
		commit := func(body string) string {
			return "BEGIN\ntransaction:t\n\n^@SEND\ndestination:/queue/q\npersistent:true\ntransaction:t\n\n" + body + "^@COMMIT\ntransaction:t\nreceipt:c\n\n^@"
		}
		c.send(commit("2") + commit("3") + "SEND\ndestination:/queue/q\npersistent:true\n\n4^@")
		c.want("ERROR")
		r.send("SUBSCRIBE\nid:1\ndestination:/queue/q\n\n^@")
		time.Sleep(time.Minute)
		r.send("SEND\ndestination:/queue/q\npersistent:true\n\n2^@")
		for _, want := range []string{"1", "2"} {
			if got := string(r.want("MESSAGE").Body); got != want {
				t.Fatalf("received %s, want %s", got, want)
			}
		}
	})
}

// Each result blocks for a minute, and the later ones only after the worker has left.
func TestBlockedResultsOutliveTheirWorker(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := fillQueue(t)
		c := h.login()
		c.send("SUBSCRIBE\nid:1\ndestination:/queue/in\n\n^@" + strings.Repeat("SEND\ndestination:/queue/q\npersistent:true\n\nr^@", 3))
		time.Sleep(time.Second)
		c.Close()
		for range 4 {
			time.Sleep(time.Minute)
			reader := h.login()
			reader.send("SUBSCRIBE\nid:1\ndestination:/queue/q\nack:client\n\n^@")
			reader.want("MESSAGE")
			reader.send("ACK\nid:${ack1}\n\n^@DISCONNECT\n\n^@")
		}
	})
}

func TestQueuedFrameCountsItsHeaders(t *testing.T) {
	f := &frame.Frame{Command: frame.Send, Headers: []frame.Header{{Name: "a", Value: strings.Repeat("x", 10_000)}}, Body: make([]byte, 5000)}
	if n := weight(f); n < 15_000 || n > 15_200 {
		t.Errorf("the frame counts as %d bytes, want about 15000", n)
	}
}

func TestCommitWithoutAReceiptWaitsForSpace(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := fillQueue(t)
		h.login().send("BEGIN\ntransaction:t\n\n^@SEND\ndestination:/queue/q\ntransaction:t\n\nlate^@COMMIT\ntransaction:t\n\n^@")
		time.Sleep(time.Minute)
		reader := h.login()
		reader.send("SUBSCRIBE\nid:1\ndestination:/queue/q\n\n^@")
		reader.want("MESSAGE")
		if got := string(reader.want("MESSAGE").Body); got != "late" {
			t.Errorf("received %q", got)
		}
	})
}
