package handover

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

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
