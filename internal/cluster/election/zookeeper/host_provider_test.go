package zookeeper

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"
)

func TestRoundRobin(t *testing.T) {
	var s roundRobin
	if err := s.Init([]string{"a", "b", "c"}); err != nil || s.Len() != 3 {
		t.Fatalf("%v, %d servers", err, s.Len())
	}
	var got []string
	take := func(n int) {
		for range n {
			server, restarted := s.Next()
			if restarted {
				server += " again"
			}
			got = append(got, server)
		}
	}
	take(4)
	s.Connected()
	take(4)
	if want := []string{"a", "b", "c", "a again", "b", "c", "a", "b again"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestUnknownName checks that an unresolvable server name does not prevent a connection to the next
// server.
func TestUnknownName(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	accepted := make(chan bool, 1)
	go func() { // exits when the listener is closed
		c, err := l.Accept()
		accepted <- err == nil
		if err == nil {
			c.Close()
		}
	}()
	// The name has an empty label, so the lookup fails without a DNS server.
	e := ensemble{servers: []string{"nowhere..invalid:2181", l.Addr().String()}, timeout: time.Second, log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() {
		_, err := e.connect(ctx, time.Minute)
		done <- err
	}()
	select {
	case ok := <-accepted:
		if !ok {
			t.Error("no connection arrived")
		}
	case err := <-done:
		t.Errorf("connect failed: %v", err)
	}
	cancel()
	<-done
}
