package migrate

import (
	"bytes"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// proxy returns a loopback address whose connections relay passes to the test broker.
func proxy(s *testBroker, relay func(near, far net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { l.Close() })
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer near.Close()
				if far, err := net.Dial("tcp", strings.TrimPrefix(s.URL, "tcp://")); err == nil {
					defer far.Close()
					relay(near, far)
				}
			}()
		}
	}()
	return "tcp://" + l.Addr().String()
}

// unaware returns an address at which the broker, like ActiveMQ, treats the command as an ordinary client.
func (s *testBroker) unaware() Broker {
	rewrite := func(to, from net.Conn, old, new string) {
		defer to.Close()
		for buf := make([]byte, 1<<20); ; {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			to.Write(bytes.ReplaceAll(buf[:n], []byte(old), []byte(new)))
		}
	}
	other := strings.Replace(connectionIDPrefix, "migrate", "someone", 1)
	return Broker{URL: proxy(s, func(near, far net.Conn) {
		go rewrite(near, far, other, connectionIDPrefix)
		rewrite(far, near, connectionIDPrefix, other)
	})}
}

// An application that still uses the old broker changes its subscription while an earlier one moves.
func TestSubscriptionChangedAtTheOldBrokerDuringAPass(t *testing.T) {
	from, to, o := startBrokers(t)
	o.From = from.unaware()
	from.pending("a", "s", "big")
	from.pending("z", "s", "t")
	from.send(text(topic("big"), "1"))
	change := sync.OnceFunc(func() {
		from.pending("z", "s", "t.v2")
		from.send(text(topic("t.v2"), "new"))
	})
	o.interrupt = func(string) error { change(); return nil }
	left := move(t, o).Left
	if got := slices.Concat(from.pending("z", "s", "t.v2"), to.pending("z", "s", "t.v2")); len(got) != 1 {
		t.Errorf("both brokers together have %q, want the message; left: %v", got, left)
	}
}

// An application unsubscribes while an earlier subscription moves.
func TestSubscriptionDeletedDuringAPass(t *testing.T) {
	from, to, o := startBrokers(t)
	from.pending("a", "s", "big")
	from.pending("z", "s", "t")
	from.send(text(topic("big"), "1"))
	unsubscribe := sync.OnceFunc(func() {
		app := from.client("z")
		defer app.disconnect()
		if err := app.Ask(testContext(t), &wire.RemoveSubscriptionInfo{ConnectionID: app.ID(), ClientID: "z", SubscriptionName: "s"}); err != nil {
			t.Fatal(err)
		}
	})
	o.interrupt = func(string) error { unsubscribe(); return nil }
	move(t, o)
	for name, b := range map[string]*testBroker{"old": from, "new": to} {
		all, err := (&Options{From: b.Broker}).listDurables(testContext(t), &brokerState{})
		if err != nil || len(all) != 1 {
			t.Errorf("the %s broker has %+v, want only the subscription of a; %v", name, all, err)
		}
	}
}

func TestMergeImportsJobsBesideAChangedBacklog(t *testing.T) {
	to := start(t, master.Config{Name: "new"})
	to.pending("app", "s", "news.v2")
	store := &content.Store{Reader: listStore{text(topic("news"), "old"), text(topic("unrelated"), "job")},
		Backlogs: []*content.Backlog{{Client: "app", Name: "s", Topic: "news", Messages: []content.Ref{{}}}},
		Jobs:     []content.Job{{ID: "a", Next: time.Now().Add(time.Hour).UnixMilli(), Message: content.Ref{Position: 1}}}}
	results, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{store}, Merge: true})
	if err != nil || len(to.jobs()) != 1 {
		t.Errorf("the job is not imported: %+v; %v", results[1], err)
	}
}

// The temporary queue and its application stay at the old broker, so its scheduled message must stay too.
func TestJobOfATemporaryQueueStays(t *testing.T) {
	from, to, o := startBrokers(t)
	replies, err := from.client("app").createTemp(testContext(t), wire.TypeTempQueue)
	if err != nil {
		t.Fatal(err)
	}
	from.send(text(replies, "timeout", wire.Property{Name: propDelay, Value: int64(3_600_000)}))
	if left := move(t, o).Left; len(from.jobs()) != 1 {
		t.Errorf("the old broker has %d jobs, and the new one %d; left: %v", len(from.jobs()), len(to.jobs()), left)
	}
}

// dryRunWith runs a dry run against a broker that acts as ActiveMQ, and calls meanwhile between the listing and the counts.
func dryRunWith(t *testing.T, from *testBroker, meanwhile func()) {
	once := sync.OnceFunc(meanwhile)
	foreign := &testBroker{t, from.asActiveMQ("old"), from.node}
	if _, err := Survey(testContext(t), Options{From: foreign.unaware(), CountSubscriptions: true, Say: func(string) { once() }}); err != nil {
		t.Fatal(err)
	}
}

func TestDryRunKeepsAChangedSubscription(t *testing.T) {
	from := start(t, master.Config{Name: "old"})
	from.pending("z", "s", "t")
	dryRunWith(t, from, func() {
		from.pending("z", "s", "t.v2")
		from.send(text(topic("t.v2"), "new"))
	})
	from.expectPending("z", "s", "t.v2", "new")
}

func TestDryRunCreatesNoSubscription(t *testing.T) {
	from := start(t, master.Config{Name: "old"})
	from.pending("z", "s", "t")
	dryRunWith(t, from, func() {
		app := from.client("z")
		defer app.disconnect()
		if err := app.Ask(testContext(t), &wire.RemoveSubscriptionInfo{ConnectionID: app.ID(), ClientID: "z", SubscriptionName: "s"}); err != nil {
			t.Fatal(err)
		}
	})
	if all, err := (&Options{From: from.Broker}).listDurables(testContext(t), &brokerState{}); err != nil || len(all) != 0 {
		t.Errorf("after the dry run the broker has %+v; %v", all, err)
	}
}

// ActiveMQ stores a message to two topics twice for a wildcard subscription. The interrupted batch has only the first copy.
func TestResumeBetweenTheCopiesOfTwoTopics(t *testing.T) {
	for _, imports := range []bool{false, true} {
		from, to, o := startBrokers(t)
		first := from.client("").assignID(text(topic("t.a"), "1"))
		second := *first
		second.Destination = topic("t.b")
		load := func(b *testBroker, refs ...content.Ref) {
			store := &content.Store{Reader: storedCopies{first, &second}, Backlogs: []*content.Backlog{{Client: "c", Name: "s", Topic: "t.>", Messages: refs}}}
			if _, err := Import(testContext(t), ImportOptions{To: b.Broker, Stores: []*content.Store{store}}); err != nil {
				t.Fatal(err)
			}
		}
		load(from, content.Ref{})
		if imports {
			runUntilKilled(t, o, "committed", 1)
			load(to, content.Ref{Position: 1})
		} else {
			runUntilKilled(t, o, "sent", 1)
			second.Timestamp++ // the import keeps the identity of a message with a new key
			load(from, content.Ref{Position: 1})
			move(t, o)
		}
		to.expectPending("c", "s", "t.>", "1", "1")
	}
}
