package handover

import (
	"reflect"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// Released nodes read and write these bytes.
func TestReleasedClient(t *testing.T) {
	const released = "\x01\x07\x00\x01" + "\x01c\x01u\x01r" + // version, term index, no queue, one client
		"\x02" + "\x03\x01t\x00" + "\x03\x01t\x00" + // a temporary queue that has lost messages
		"\x01" + "\x01s\x02\x01a\x01x\x01\x05\x00\x00" + // a subscription that has lost messages
		"\x00" // no will
	spec := broker.Spec{Destination: message.Destination{Kind: message.Topic, Name: "a"}, Selector: "x", NoLocal: true, MaxWaiting: 5, Prefetch: 10}
	want := &Record{TermIndex: 7, Clients: []*Client{{
		ID: "c", User: "u", UserRecord: "r",
		Temps: []*Temp{{Dest: message.Destination{Kind: message.TempQueue, Name: "t"}, Partial: true}},
		Subs:  []*Subscription{{Spec: CarriedSpec("s", &spec), Partial: true}},
	}}}
	if got := want.Encode(0); string(got) != released {
		t.Errorf("got %q, want %q", got, released)
	}
	if got, err := Decode([]byte(released)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v and the error %v, want %+v", got, err, want)
	}
}

func FuzzHandoverRecord(f *testing.F) {
	m := &message.Message{ID: "x", Destination: message.Destination{Kind: message.Queue, Name: "q"}, Body: []byte("x")}
	one := Backlog{Messages: []queue.Carried{{Sub: 1, Value: m}}}
	whole := (&Record{
		Queues:  []*Queue{{1, one}},
		Wills:   []*Will{{Client: "c", Message: m}},
		Clients: []*Client{{ID: "c", Temps: []*Temp{{Backlog: one}}, Subs: []*Subscription{{Backlog: one}}}},
	}).Encode(0)
	for n := range whole {
		if _, err := Decode(whole[:n]); err == nil {
			f.Errorf("the first %d of %d bytes are accepted", n, len(whole))
		}
	}
	f.Add(whole)
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := Decode(b)
		if err != nil {
			return
		}
		if _, err := Decode(h.Encode(0)); err != nil {
			t.Errorf("a decoded record cannot be encoded again: %v", err)
		}
	})
}
