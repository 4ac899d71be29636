package zookeeper

import (
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/testkit/hosts"
)

func TestKillAndReturn(t *testing.T) {
	e := New(t, Options{})
	if len(e.Addrs()) != 3 {
		t.Fatalf("got %d addresses, want 3", len(e.Addrs()))
	}
	e.Kill(0)
	if e.serves(e.servers[0]) {
		t.Error("a killed server is still serving clients")
	}
	e.Kill(0) // killing a server twice is harmless
	e.Start(0)
	e.Await()
}

// TestOnHosts checks that a server stops serving when it is partitioned from the others, and that
// Expire ends a client's session.
func TestOnHosts(t *testing.T) {
	net := hosts.New(t, 3)
	e := New(t, Options{Hosts: net.Hosts})
	f, err := net.Partition([]int{0}, []int{1, 2})
	if err != nil {
		t.Fatal(err)
	}
	until(t, "the partitioned server is still serving clients", func() bool { return !e.serves(e.servers[0]) })
	if err := f.Heal(); err != nil {
		t.Fatal(err)
	}
	e.Await()

	// Use a callback, because the library's own channel buffers only six events and drops the rest.
	events := make(chan zk.Event, 100)
	c, _, err := zk.Connect(e.Addrs(), 10*time.Second, zk.WithLogInfo(false), zk.WithEventCallback(func(e zk.Event) { events <- e }))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	wait(t, events, zk.StateHasSession)
	if n, err := e.Expire("198.51.100.1"); n != 0 || err != nil {
		t.Errorf("Expire of an unrelated address ended %d sessions: %v", n, err)
	}
	// The count may exceed 1: a server that dropped the client earlier may still list its
	// connection.
	if n, err := e.Expire(net.Bridge); n == 0 || err != nil {
		t.Fatalf("Expire ended %d sessions, want at least 1: %v", n, err)
	}
	wait(t, events, zk.StateExpired)
}

func wait(t *testing.T, events <-chan zk.Event, state zk.State) {
	t.Helper()
	limit := time.After(3 * time.Minute)
	for {
		select {
		case e := <-events:
			if e.State == state {
				return
			}
		case <-limit:
			t.Fatalf("the client never reached the state %v", state)
		}
	}
}

// until polls until done returns true. Polling is necessary because a server does not announce
// changes of its state.
func until(t *testing.T, failure string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(3 * time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("after three minutes %s", failure)
		}
	}
}
