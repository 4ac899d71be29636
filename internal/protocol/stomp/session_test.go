package stomp

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// [M8] Without the lease, the server sends heart-beats but no messages and no receipts.
func TestNothingLeavesWithoutTheLease(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		var leased atomic.Bool
		leased.Store(true)
		h := newTestServer(t, master.Limits{}, func(o *Options) { o.Leased = leased.Load })
		c := h.login("heart-beat:0,100")
		c.send("SUBSCRIBE\nid:s\ndestination:/queue/q\nreceipt:s\n\n^@")
		c.want(frame.Receipt)
		leased.Store(false)
		c.send("SEND\ndestination:/queue/q\npersistent:true\nreceipt:r\n\nx^@")
		beats := 0
		buf := make([]byte, 1)
		for beats < 3 {
			c.SetReadDeadline(time.Now().Add(2 * time.Minute))
			if _, err := c.Read(buf); err != nil {
				t.Fatal(err)
			}
			if buf[0] != '\n' {
				t.Fatalf("%q was written without the lease", buf)
			}
			beats++
		}
		leased.Store(true)
		got := []string{}
		for range 2 {
			f, err := c.read()
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, f.Command)
		}
		if s := strings.Join(got, " "); s != "RECEIPT MESSAGE" && s != "MESSAGE RECEIPT" {
			t.Errorf("after the lease is back: %s", s)
		}
	})
}

// A client that misses its heart-beats is disconnected. Any byte counts as a heart-beat [STOMP 1.2
// Heart-beating]. ActiveMQ disconnects a client after two to three intervals of silence.
func TestHeartBeats(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		c, s := newTestServer(t, master.Limits{}, nil).serve()
		c.send("CONNECT\naccept-version:1.2\nheart-beat:100,0\n\n^@")
		c.want(frame.Connected)
		for range 5 { // each heart-beat is in time, but the total exceeds the timeout
			time.Sleep(80 * time.Millisecond)
			c.send("\n")
		}
		last := time.Now()
		if _, err := c.read(); err == nil {
			t.Fatal("the connection is open")
		}
		if d := time.Since(last); d != 300*time.Millisecond || s.Cause() != errHeartBeatTimeout {
			t.Errorf("ended %v after the last heart-beat, with %v", d, s.Cause())
		}
	})
}

// [S4] A connection whose SEND is blocked still acknowledges, and its other
// frames are handled in order afterwards.
func TestAcksOvertakeABlockedSend(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{InFlight: 4 << 10}, nil)
		c := h.login()
		c.send("SUBSCRIBE\nid:s\ndestination:/queue/a\nack:client-individual\nactivemq.prefetchSize:1\n\n^@")
		for i := range 2 {
			c.send(fmt.Sprintf("SEND\ndestination:/queue/a\npersistent:false\n\n%d^@", i))
		}
		c.want(frame.Message)
		h.log.Hold(true, false) // persistent messages stay in flight
		body := strings.Repeat("x", 3000)
		c.send("SEND\ndestination:/queue/b\npersistent:true\nreceipt:1\n\n" + body + "^@" +
			"SEND\ndestination:/queue/b\npersistent:true\nreceipt:2\n\n" + body + "^@" +
			"BEGIN\ntransaction:t\nreceipt:3\n\n^@ACK\nid:${ack1}\n\n^@")
		if f := c.want(frame.Message); string(f.Body) != "1" {
			t.Fatalf("%s", print(f)) // the ACK freed the prefetch for this message
		}
		c.send("SEND\ndestination:/queue/a\ntransaction:t\n\nlast^@COMMIT\ntransaction:t\nreceipt:4\n\n^@")
		h.log.Hold(false, false)
		for i := 1; i <= 4; i++ {
			if f := c.want(frame.Receipt); f.Value("receipt-id") != fmt.Sprint(i) {
				t.Fatalf("receipt %d: %s", i, print(f))
			}
		}
		c.send("ACK\nid:${ack2}\n\n^@")
		if f := c.want(frame.Message); string(f.Body) != "last" {
			t.Fatalf("%s", print(f))
		}
	})
}

// A cumulative ACK must not consume the message of a transactional frame that waits before it. The ACK
// of another subscription still overtakes.
func TestCumulativeAckStaysBehindATransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{InFlight: 4 << 10}, nil)
		c := h.login()
		c.send("SUBSCRIBE\nid:s\ndestination:/queue/a\nack:client\n\n^@SUBSCRIBE\nid:o\ndestination:/queue/o\nack:client\nactivemq.prefetchSize:1\n\n^@")
		for i, queue := range []string{"a", "a", "o"} {
			c.send(fmt.Sprintf("SEND\ndestination:/queue/%s\npersistent:%t\n\n%d^@", queue, queue == "a", i))
			c.want(frame.Message)
		}
		c.send("SEND\ndestination:/queue/o\npersistent:false\nreceipt:o\n\nnext^@")
		c.want(frame.Receipt)
		h.log.Hold(true, false)
		c.send(strings.Repeat("SEND\ndestination:/queue/b\npersistent:true\n\n"+strings.Repeat("x", 3000)+"^@", 3) +
			"BEGIN\ntransaction:t\n\n^@NACK\nid:${ack1}\ntransaction:t\n\n^@COMMIT\ntransaction:t\n\n^@ACK\nid:${ack2}\nreceipt:a\n\n^@ACK\nid:${ack3}\n\n^@")
		c.want(frame.Message) // the last ACK has freed the prefetch
		h.log.Hold(false, false)
		c.want(frame.Receipt)
		c.send("SUBSCRIBE\nid:d\ndestination:/queue/ActiveMQ.DLQ\n\n^@")
		if f := c.want(frame.Message); string(f.Body) != "0" {
			t.Errorf("%s", print(f))
		}
	})
}

// Refused ACKs overtake a blocked SEND, so they may run concurrently with the BEGIN and ABORT
// frames that are queued after the SEND.
func TestRefusedAcksBesideTransactions(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const many = 1000
		h := newTestServer(t, master.Limits{InFlight: 4 << 10}, nil)
		c := h.login()
		h.log.Hold(true, false) // persistent messages stay in flight
		c.send(strings.Repeat("SEND\ndestination:/queue/b\npersistent:true\n\n"+strings.Repeat("x", 3000)+"^@", 2) +
			strings.Repeat("BEGIN\ntransaction:t\n\n^@ABORT\ntransaction:t\n\n^@", many) + "ACK\nid:none\n\n^@")
		c.want(frame.Error) // all earlier frames have been read
		h.log.Hold(false, false)
		c.send(strings.Repeat("ACK\nid:none\n\n^@", many) + "SEND\ndestination:/queue/b\nreceipt:last\n\n^@")
		for range many {
			c.want(frame.Error)
		}
		c.want(frame.Receipt)
	})
}

// [S4] If a client disconnects while its SEND is blocked, its unacknowledged messages are
// redelivered immediately, because other consumers may need them to free space. The blocked
// messages are enqueued afterwards.
func TestDisconnectDuringBlockedSend(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{InFlight: 4 << 10}, nil)
		c := h.login()
		c.send("SUBSCRIBE\nid:s\ndestination:/queue/a\nack:client\n\n^@SEND\ndestination:/queue/a\n\nx^@")
		c.want(frame.Message)
		h.log.Hold(true, false) // persistent messages stay in flight
		body := strings.Repeat("x", 3000)
		c.send(strings.Repeat("SEND\ndestination:/queue/b\npersistent:true\n\n"+body+"^@", 3))
		c.Close()
		other := h.login()
		other.send("SUBSCRIBE\nid:s\ndestination:/queue/a\n\n^@")
		if f := other.want(frame.Message); string(f.Body) != "x" {
			t.Errorf("%s", print(f))
		}
		h.log.Hold(false, false)
		other.send("SUBSCRIBE\nid:b\ndestination:/queue/b\n\n^@")
		for range 3 {
			if f := other.want(frame.Message); string(f.Body) != body {
				t.Errorf("%s", print(f))
			}
		}
	})
}

// A client that never reads does not delay other clients, and its connection ends cleanly.
func TestSlowReaderBlocksOnlyItself(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{}, nil)
		slow, good := h.login(), h.login()
		slow.send("SUBSCRIBE\nid:s\ndestination:/topic/t\n\n^@")
		good.send("SUBSCRIBE\nid:s\ndestination:/topic/t\nreceipt:s\n\n^@")
		good.want(frame.Receipt)
		body := bytes.Repeat([]byte("x"), 64<<10)
		wire := (&frame.Frame{Command: frame.Send, Body: body, Headers: []frame.Header{{Name: "destination", Value: "/topic/t"}}}).Append(nil, frame.V12)
		for range 64 { // more than the network and the connection's buffers hold
			good.send(string(wire))
			if f := good.want(frame.Message); len(f.Body) != len(body) {
				t.Fatalf("a body of %d bytes", len(f.Body))
			}
		}
		slow.Close()
		if synctest.Wait(); h.ended.Load() != 1 {
			t.Errorf("%d connections have ended, want only the slow one", h.ended.Load())
		}
	})
}

// The broker sends an ERROR frame and closes the connection if a frame is unreadable, or if it
// refuses a frame without which later frames must not take effect. The scenario files cover the
// errors that keep the connection open.
func TestRefusedFrames(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{MessageSize: 100}, func(o *Options) { o.MaxBody = 1000 })
		for in, want := range map[string]string{
			"SEND\ndestination:/queue/q\nreceipt:r\n\n" + strings.Repeat("x", 200) + "^@": "Resource limit reached.",
			"SEND\ndestination:/queue/q\ncontent-length:2147483648\n\n":                   "Malformed frame.",
			"SEND\ndestination:/queue/q\n\n" + strings.Repeat("x", 5000):                  "Malformed frame.",
			"FLY\n\n^@": "Unknown STOMP action: FLY",
		} {
			c := h.login()
			c.send(in)
			f, err := c.read()
			if err != nil {
				t.Errorf("%.60q: %v", in, err)
				continue
			}
			if f.Command != frame.Error || f.Value("message") != want {
				t.Errorf("%.60q: %s", in, print(f))
			}
			if f, err := c.read(); err != io.EOF {
				t.Errorf("%.60q: afterwards %v, %v", in, f, err)
			}
		}
	})
}

// A message that is resent with the same sequence number is confirmed but not stored again [M16].
func TestSentTwiceIsKeptOnce(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{}, nil)
		c := h.login()
		for i := range 3 {
			c.send(fmt.Sprintf("SEND\ndestination:/queue/q\npersistent:true\nreceipt:%d\nquorate-producer:p\nquorate-sequence:%d\n\n%d^@", i, i/2+1, i))
			c.want(frame.Receipt)
		}
		c.send("SUBSCRIBE\nid:s\ndestination:/queue/q\n\n^@")
		for _, want := range []string{"0", "2"} {
			if f := c.want(frame.Message); string(f.Body) != want || f.Value("quorate-producer") != "" {
				t.Errorf("%s, want %s", print(f), want)
			}
		}
	})
}

// A client without sequence numbers can use the duplicate-id header instead.
func TestSentTwiceUnderOneID(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{}, nil)
		c := h.login()
		for i, where := range []string{"/queue/q", "/queue/q", "/queue/other", "/queue/q"} {
			id := "id"
			if i == 3 {
				id = "another"
			}
			c.send(fmt.Sprintf("SEND\ndestination:%s\npersistent:true\nreceipt:%d\nduplicate-id:%s\n\n%d^@", where, i, id, i))
			c.want(frame.Receipt)
		}
		c.send("SUBSCRIBE\nid:s\ndestination:/queue/q\n\n^@SUBSCRIBE\nid:o\ndestination:/queue/other\n\n^@")
		got := map[string]string{}
		for range 3 {
			f := c.want(frame.Message)
			got[string(f.Body)] = f.Value("original-duplicate-id")
		}
		if want := map[string]string{"0": "id", "2": "id", "3": "another"}; !maps.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
		c.send("SEND\ndestination:/queue/q\nduplicate-id:" + strings.Repeat("x", broker.MaxDuplicateID+1) + "\n\n^@")
		c.want(frame.Error)
	})
}

// The advisories about a connection describe it in a JSON body.
func TestConnectionAdvisories(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{}, nil)
		watcher := h.login()
		watcher.send("SUBSCRIBE\nid:s\ndestination:/topic/ActiveMQ.Advisory.Connection\n\n^@")
		synctest.Wait()
		h.login("client-id:visitor").Close()
		f := watcher.want(frame.Message)
		for f.Value("clientId") != "visitor" { // skip the watcher's own connection
			f = watcher.want(frame.Message)
		}
		if !bytes.HasPrefix(f.Body, fmt.Appendf(nil, `{"ConnectionInfo":{"connectionId":{"value":%q},"clientId":"visitor",`, f.Value("connectionId"))) {
			t.Errorf("after the login: %s", print(f))
		}
		want := fmt.Sprintf(`{"RemoveInfo":{"objectId":{"@class":"ConnectionId","value":%q}}}`, f.Value("connectionId"))
		if f := watcher.want(frame.Message); string(f.Body) != want {
			t.Errorf("after the disconnect: %s, want %s", f.Body, want)
		}
	})
}

// An idle connection must use so little memory that ten thousand of them are affordable.
func TestIdleConnectionsAreSmall(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const n = 500
		h := newTestServer(t, master.Limits{}, nil)
		conns := make([]*peer, n)
		for i := range conns {
			conns[i] = h.dial()
		}
		var before, after runtime.MemStats
		synctest.Wait()
		runtime.GC()
		runtime.ReadMemStats(&before)
		for _, c := range conns {
			c.send("CONNECT\naccept-version:1.2\n\n^@")
			if _, err := io.ReadFull(c, make([]byte, 60)); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&after)
		// The login doubles the reader's stack once: to 8 KiB, or to 16 KiB with the race detector's larger frames.
		heap, stack := (int64(after.HeapAlloc)-int64(before.HeapAlloc))/n, (int64(after.StackInuse)-int64(before.StackInuse))/n
		if heap > 5500 || stack > 14<<10 {
			t.Errorf("an idle connection has %d bytes on the heap and %d more bytes of stack", heap, stack)
		}
		if g := runtime.NumGoroutine(); g > n+100 {
			t.Errorf("%d goroutines for %d connections", g, n)
		}
	})
}

func BenchmarkSendAndReceive(b *testing.B) {
	h := newTestServer(b, master.Limits{}, nil)
	c := h.login()
	c.send("SUBSCRIBE\nid:s\ndestination:/queue/q\nreceipt:s\n\n^@")
	c.want(frame.Receipt)
	wire := (&frame.Frame{Command: frame.Send, Body: bytes.Repeat([]byte("x"), 1024), Counted: true,
		Headers: []frame.Header{{Name: "destination", Value: "/queue/q"}}}).Append(nil, frame.V12)
	b.ReportAllocs()
	b.ResetTimer()
	go func() {
		for range b.N {
			if _, err := c.Write(wire); err != nil {
				return
			}
		}
	}()
	for range b.N {
		if _, err := c.r.Read(); err != nil {
			b.Fatal(err)
		}
	}
}

// FuzzConversation sends arbitrary input after a login. The broker may refuse the input, but it
// must end the session and keep serving.
func FuzzConversation(f *testing.F) {
	for _, s := range []string{
		"SUBSCRIBE\nid:1\ndestination:/queue/q\nack:client\n\n\x00SEND\ndestination:/queue/q\nreceipt:r\n\nx\x00ACK\nid:1\n\n\x00",
		"BEGIN\ntransaction:t\n\n\x00SEND\ndestination:/topic/t\ntransaction:t\n\nx\x00COMMIT\ntransaction:t\n\n\x00DISCONNECT\nreceipt:r\n\n\x00",
		"SUBSCRIBE\nid:1\ndestination:/temp-queue/x?consumer.prefetchSize=1\nbrowser:true\n\n\x00UNSUBSCRIBE\nid:1\n\n\x00",
		"SEND\ndestination:/queue/a,b\ncontent-length:3\nexpires:1\n\na\x00b\x00\n\n",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		solo.Test(t, func(t *testing.T) {
			h := newTestServer(t, master.Limits{}, nil)
			c := h.login()
			go io.Copy(io.Discard, c)
			c.Write(b)
			c.Close()
			deadline := time.Now().Add(time.Minute)
			for synctest.Wait(); h.ended.Load() == 0; time.Sleep(time.Second) {
				if time.Now().After(deadline) {
					t.Fatal("the session does not end")
				}
			}
			h.login()
		})
	})
}

func TestReceiptPrecedesReplayedAdvisories(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		watcher := newTestServer(t, master.Limits{}, nil).login()
		watcher.send("SUBSCRIBE\nid:s\nreceipt:1\ntransformation:jms-advisory-xml\ndestination:/topic/ActiveMQ.Advisory.Connection\n\n^@")
		watcher.want(frame.Receipt)
		if f := watcher.want(frame.Message); !bytes.HasPrefix(f.Body, []byte("<ConnectionInfo>")) {
			t.Errorf("got %s", print(f))
		}
	})
}

func TestDeadLetterHasNoDuplicateID(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		c := newTestServer(t, master.Limits{}, nil).login()
		c.send("SEND\ndestination:/queue/q\npersistent:true\nduplicate-id:1\n\n^@SUBSCRIBE\nid:1\ndestination:/queue/q\nack:client-individual\n\n^@")
		c.want("MESSAGE")
		c.send("NACK\nid:${ack1}\n\n^@SUBSCRIBE\nid:2\ndestination:/queue/ActiveMQ.DLQ\n\n^@")
		if id, ok := c.want("MESSAGE").Get("duplicate-id"); ok {
			t.Errorf("the dead letter has the duplicate-id %q", id)
		}
	})
}

func TestRepetitionHasNoDuplicateID(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		c := newTestServer(t, master.Limits{}, nil).login()
		c.send("SEND\ndestination:/queue/q\nduplicate-id:1\nAMQ_SCHEDULED_PERIOD:1000\nAMQ_SCHEDULED_REPEAT:1\n\n^@SUBSCRIBE\nid:1\ndestination:/queue/q\n\n^@")
		if id, ok := c.want("MESSAGE").Get("duplicate-id"); ok {
			t.Errorf("the repetition has the duplicate-id %q", id)
		}
	})
}

func TestLimitAtLoginIsLogged(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		serve := func(ctx context.Context, conn net.Conn, b broker.Broker) { _ = Serve(ctx, conn, b, Options{}) }
		solo.WantLoggedLimit(t, serve, func(address, client string) {
			c := (&testServer{t: t, address: address}).dial()
			c.send("CONNECT\nclient-id:" + client + "\n\n^@")
			_, _ = c.read()
		})
	})
}
