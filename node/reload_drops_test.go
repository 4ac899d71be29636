package node

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/config"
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

func TestChangeOfNonDurableVirtualDemandDrops(t *testing.T) {
	topics := []config.Destination{{Kind: config.Topic, Name: "t"}}
	for _, c := range []struct {
		forced   []config.Destination
		password string
		want     int
	}{{nil, "old", 0}, {nil, "new", 1}, {topics, "new", 0}} {
		settings := func(password string) *dropSettings {
			network := config.Network{VirtualDemand: true, Included: topics, ForceDurable: c.forced, Password: password, Brokers: []config.NetworkBroker{{Addresses: []string{"a:1"}}}}
			return (&running{cfg: &config.Config{Networks: []config.Network{network}}}).dropSettings()
		}
		sent, err := json.Marshal(settings(c.password)) // as by quorate restart
		next, ok := readDropSettings(bytes.NewReader(sent))
		if got := routeDrops(nil, settings("old"), &next); err != nil || !ok || len(got) != c.want {
			t.Errorf("%+v: got %q, error %v", c, got, err)
		}
	}
}
