package node

import (
	"bytes"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/store"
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
		if s.Policies.HasFull(stored); !s.Policies.DiscardsAs(&s.Policies, stored) {
			t.Error("the policies differ from themselves")
		}
		routeDrops(stored, &s, &dropSettings{})
		broker.StoredDrops(stored, broker.Policies{}, s.Policies)
		if lines := broker.StoredDrops(stored, s.Policies, s.Policies); len(lines) > 0 {
			t.Errorf("unchanged policies drop messages: %q", lines)
		}
	})
}
