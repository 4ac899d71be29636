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
		t.Fatalf("%d addresses", len(e.Addrs()))
	}
	e.Kill(0)
	if e.serves(e.servers[0]) {
		t.Error("a killed server serves")
	}
	e.Kill(0) // is no harm
	e.Start(0)
	e.Await()
}

// TestOnHosts cuts one server of an ensemble off from the others, so it must not
// serve, and ends a client's session.
func TestOnHosts(t *testing.T) {
	net := hosts.New(t, 3)
	e := New(t, Options{Hosts: net.Hosts})
	f, err := net.Partition([]int{0}, []int{1, 2})
	if err != nil {
		t.Fatal(err)
	}
	until(t, "the server that is cut off serves", func() bool { return !e.serves(e.servers[0]) })
	if err := f.Heal(); err != nil {
		t.Fatal(err)
	}
	e.Await()

	// The library's own channel drops what is more than six.
	events := make(chan zk.Event, 100)
	c, _, err := zk.Connect(e.Addrs(), 10*time.Second, zk.WithLogInfo(false), zk.WithEventCallback(func(e zk.Event) { events <- e }))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	wait(t, events, zk.StateHasSession)
	if n, err := e.Expire("198.51.100.1"); n != 0 || err != nil {
		t.Errorf("of a stranger %d sessions ended: %v", n, err)
	}
	// The client may have begun at a server that let it go again, which still counts its connection.
	if n, err := e.Expire(net.Bridge); n == 0 || err != nil {
		t.Fatalf("%d sessions ended: %v", n, err)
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
			t.Fatalf("the client never heard %v", state)
		}
	}
}

// until asks a server again and again: nothing outside it tells its state.
func until(t *testing.T, failure string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(3 * time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("after three minutes %s", failure)
		}
	}
}
