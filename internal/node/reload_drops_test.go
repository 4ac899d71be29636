package node

import (
	"bytes"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// The settings have not passed the configuration's checks, so the comparison must accept any values.
func FuzzDropSettings(f *testing.F) {
	f.Add([]byte(`{"Policies":{"Entries":[{"Pattern":"a.>","Policy":{"QueueMessages":1,"Overflow":"dropOldest","DeadLetter":{"Kind":"individual","ProcessFailed":true}}}]}}`))
	f.Add([]byte(`{"Connectors":[{"Terms":{"MessageTTL":3,"Duplex":true,"Included":[{"Name":"a.*"}]},"Brokers":[["east:61616"]]}]}`))
	f.Add([]byte(`{"Policies":{"Drop":{"Only":["b.*",null]}}}`))
	var queue store.QueueInfo
	queue.Name, queue.Depth, queue.Bytes = "a.b", 3, 300
	relay := queue
	relay.Subscription = &store.Subscription{Client: "east", Name: "NC-DS_a", Topic: "a.b"}
	stored := []store.QueueInfo{queue, relay}
	f.Fuzz(func(t *testing.T, data []byte) {
		s, ok := readDropSettings(bytes.NewReader(data))
		if !ok {
			return
		}
		routeDrops(stored, &s, &s)
		if master.HasFull(&s.Policies, stored); !master.DiscardsAs(&s.Policies, &s.Policies, stored) {
			t.Error("the policies differ from themselves")
		}
		routeDrops(stored, &s, &dropSettings{})
		master.StoredDrops(stored, policy.Set{}, s.Policies, true)
		if lines := master.StoredDrops(stored, s.Policies, s.Policies, true); len(lines) > 0 {
			t.Errorf("unchanged policies drop messages: %q", lines)
		}
	})
}

func TestDropsCountPreparedSends(t *testing.T) {
	t.Parallel()
	all := startEdges(t, nil, "all", "all", "all")
	all[0].expectElections(0)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b, err := all[0].masterBroker()
	must(err)
	c, err := b.Connect(broker.ConnInfo{Trusted: true}, solo.Idle{})
	must(err)
	defer c.Close()
	xid, done := store.Xid{Format: 1, Global: "g"}, make(chan error, 1)
	tx, err := c.Branch(xid, false)
	must(err)
	for _, in := range []broker.Tx{nil, tx, tx} {
		m := &message.Message{Destination: message.Destination{Kind: message.Queue, Name: "q"}, Persistent: true, Body: make([]byte, 1000)}
		must(c.Send(broker.Producer{}, m, in, func(err error) { done <- err }))
		must(<-done)
	}
	c.Prepare(xid, func(_ bool, err error) { done <- err })
	must(<-done)
	for _, m := range all {
		m.await("the branch is prepared", func(console.Status) bool { return len(m.store.Branches()) == 1 })
		for want, p := range map[string]policy.Policy{"1 of 3": {QueueMessages: 2}, "the oldest of 3": {QueueBytes: 2500}, "": {QueueMessages: 3}} {
			p.Overflow = policy.OverflowDropOldest
			got := strings.Join(m.drops(&dropSettings{Policies: policy.Set{Default: &policy.Entry{Policy: p}}}), "\n")
			if !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("%s: got %q, want %q", m.name, got, want)
			}
		}
	}
}

func TestChangesStrategy(t *testing.T) {
	type ports = map[string]bool
	for _, c := range []struct {
		old, next ports
		want      bool
	}{
		{ports{"1": true}, ports{"2": true}, false},
		{ports{}, ports{"1": true}, false},
		{ports{}, ports{"1": false}, true},
		{ports{}, ports{"1": true, "2": false}, false},
		{ports{"a:1": true, "a:2": false}, ports{"b:1": true, "b:2": false}, false},
		{ports{"a:1": true, "b:1": false}, ports{"a:1": false, "b:1": false}, true},
		{ports{"1": true, "2": false}, ports{"1": true, "2": false}, false},
		{ports{"1": true, "2": false}, ports{"1": false, "2": true}, true},
		{ports{"1": true, "2": false}, ports{"2": false}, true},
		{ports{"1": true, "2": true}, ports{"3": false, "2": true}, true},
	} {
		if got := changesStrategy(c.old, c.next, true); got != c.want {
			t.Errorf("from %v to %v: %t", c.old, c.next, got)
		}
	}
}
