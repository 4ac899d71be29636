package stomp

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker/master"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// serve connects a client through a pipe, and also returns the session for inspection.
func (h *testServer) serve() (*peer, *session) {
	clientEnd, serverEnd := net.Pipe()
	return h.serveOn(clientEnd, serverEnd)
}

func (h *testServer) serveOn(clientEnd, serverEnd net.Conn) (*peer, *session) {
	s := newSession(serverEnd, h.log.Clients(), h.opt.withDefaults())
	h.log.Handle(serverEnd, func(context.Context, net.Conn) {
		s.read()
		<-s.Over
		s.CleanUp()
	})
	h.t.Cleanup(func() { clientEnd.Close() })
	return &peer{t: h.t, Conn: clientEnd, r: frame.NewReader(clientEnd)}, s
}

// Deliveries that are dropped while a subscription ends must be released from the connection's
// budget for unwritten deliveries. The test drops more than that budget.
func TestDeliveriesWhileUnsubscribing(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{}, nil)
		c, s := h.serve()
		c.send("CONNECT\naccept-version:1.2\n\n^@")
		c.want(frame.Connected)
		c.send("SUBSCRIBE\nid:old\ndestination:/queue/q\nack:client\nreceipt:s\n\n^@")
		c.want(frame.Receipt)
		s.mu.Lock()
		sub := s.mu.subs["old"][0]
		s.mu.Unlock()
		sub.calls.Lock() // delay the Close call to the broker
		c.send("UNSUBSCRIBE\nid:old\nreceipt:u\n\n^@")
		for !sub.closed.Load() { // synctest.Wait would block, because the session waits for a mutex
			runtime.Gosched()
		}
		p := h.login()
		body := strings.Repeat("x", 300<<10)
		for i := range 10 {
			p.send(fmt.Sprintf("SEND\ndestination:/queue/q\nreceipt:%d\n\n%s^@", i, body))
			p.want(frame.Receipt)
		}
		sub.calls.Unlock()
		c.want(frame.Receipt)
		c.send("SUBSCRIBE\nid:new\ndestination:/queue/q\n\n^@")
		for range 10 {
			if f := c.want(frame.Message); f.Value("subscription") != "new" || len(f.Body) != len(body) {
				t.Fatalf("a message for %s of %d bytes", f.Value("subscription"), len(f.Body))
			}
		}
	})
}

// A blockingConn writes a MESSAGE frame, and then blocks in Write until the channel is closed.
type blockingConn struct {
	net.Conn
	until chan struct{}
}

func (c blockingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if strings.Contains(string(p), "MESSAGE\n") {
		<-c.until
	}
	return n, err
}

// A message that a client has read in auto mode is not redelivered, however quickly the client
// unsubscribes or disconnects.
func TestAutoAckBeforeUnsubscribe(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, closing := range []string{"UNSUBSCRIBE\nid:1\nreceipt:u\n\n^@", "DISCONNECT\nreceipt:u\n\n^@"} {
			h := newTestServer(t, master.Limits{}, nil)
			clientEnd, serverEnd := net.Pipe()
			written := make(chan struct{})
			c, s := h.serveOn(clientEnd, blockingConn{serverEnd, written})
			c.send("CONNECT\naccept-version:1.2\n\n^@")
			c.want(frame.Connected)
			c.send("SUBSCRIBE\nid:1\ndestination:/queue/q\n\n^@")
			p := h.login()
			p.send("SEND\ndestination:/queue/q\n\nold^@")
			c.want(frame.Message)
			s.mu.Lock()
			sub := s.mu.subs["1"][0]
			s.mu.Unlock()
			c.send(closing)
			if synctest.Wait(); !sub.closed.Load() {
				t.Fatalf("the subscription is open after %q", closing)
			}
			close(written)
			c.want(frame.Receipt)
			p.send("SUBSCRIBE\nid:2\ndestination:/queue/q\n\n^@")
			p.send("SEND\ndestination:/queue/q\n\nnew^@")
			if f := p.want(frame.Message); string(f.Body) != "new" {
				t.Errorf("after %q the message %q was redelivered", closing, f.Body)
			}
		}
	})
}

// The writer closes a subscription in auto mode. A following SUBSCRIBE must not overtake that close.
func TestResubscribeWhileWriting(t *testing.T) {
	for name, to := range map[string]string{"queue": "/queue/q", "durable": "/topic/t\nactivemq.subscriptionName:d"} {
		solo.Run(t, name, func(t *testing.T) {
			h := newTestServer(t, master.Limits{}, nil)
			c, _ := h.serve()
			subscribe := "SUBSCRIBE\nid:1\nactivemq.prefetchSize:2\ndestination:" + to + "\n\n^@"
			c.send("CONNECT\naccept-version:1.2\nclient-id:c\n\n^@")
			c.want(frame.Connected)
			c.send(subscribe)
			p := h.login()
			for _, body := range "123" {
				synctest.Wait()
				p.send(fmt.Sprintf("SEND\npersistent:true\ndestination:%s\n\n%c^@", to, body))
			}
			synctest.Wait()
			c.send("UNSUBSCRIBE\nid:1\n\n^@" + subscribe)
			synctest.Wait()
			for _, body := range "123" {
				if f := c.want(frame.Message); string(f.Body) != string(body) {
					t.Fatalf("got message %s, want %c", f.Body, body)
				}
			}
		})
	}
}
