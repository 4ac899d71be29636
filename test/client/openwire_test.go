package client_test

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
)

// TestWrongPort connects with OpenWire to a STOMP port.
func TestWrongPort(t *testing.T) {
	url := strings.Replace(open(t).urls["stomp"], "stomp://", "tcp://", 1)
	if _, err := client.Dial(t.Context(), url, client.Options{DialTimeout: time.Minute}); err == nil || !strings.Contains(err.Error(), "check that this is an OpenWire port") {
		t.Errorf("Dial returns %v", err)
	}
}

// TestCloseReturnsUnreadMessages checks that Close returns prefetched but unread messages without
// the redelivered flag.
func TestCloseReturnsUnreadMessages(t *testing.T) {
	h := open(t)
	u := h.dial(t, "tcp", client.Options{})
	u.send("/queue/q", "a", "b", "c")
	u.receive(u.subscribe(client.Spec{Destination: "/queue/q"}), "a")
	u.must(u.Close())
	u = h.dial(t, "tcp", client.Options{})
	u.receive(u.subscribe(client.Spec{Destination: "/queue/q"}), "a+", "b", "c")
}

// TestTimeout makes the broker unreachable. A pending send must fail after the URL's timeout, and
// later sends must fail immediately.
func TestTimeout(t *testing.T) {
	h := open(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() // not earlier, or another process could take the port
	passed := make(chan net.Conn, 2)
	go func() { // proxy a single connection
		defer close(passed)
		in, err := listener.Accept()
		if err != nil {
			return
		}
		out, err := net.Dial("tcp", strings.TrimPrefix(h.urls["tcp"], "tcp://"))
		if err != nil {
			in.Close()
			return
		}
		passed <- in
		passed <- out
		go func() { _, _ = out.(*net.TCPConn).ReadFrom(in) }()
		_, _ = in.(*net.TCPConn).ReadFrom(out)
	}()
	c, err := client.Dial(t.Context(), "failover:(tcp://"+listener.Addr().String()+")?timeout=50", client.Options{DialTimeout: 20 * time.Second, HeartBeat: [2]time.Duration{-1, -1}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	h.Hold(true, false) // nothing is confirmed
	result := make(chan error, 1)
	if err := c.SendAsync(t.Context(), &client.Message{Destination: "/queue/q", Persistent: true}, func(err error) { result <- err }); err != nil {
		t.Fatal(err)
	}
	for conn := range passed {
		conn.Close()
	}
	if err := <-result; !errors.Is(err, client.ErrUnknown) || !errors.Is(err, client.ErrNoConnection) {
		t.Errorf("the pending send ends with %v", err)
	}
	if err := c.Send(t.Context(), &client.Message{Destination: "/queue/q"}); !errors.Is(err, client.ErrNoConnection) {
		t.Errorf("Send returns %v", err)
	}
}
