package model_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/internal/testkit/station"
	"github.com/quorate/quorate/internal/testkit/stuck"
	"github.com/quorate/quorate/message"
)

// first waits until the first reason is the one that is wanted: clients and their messages come in their own time.
func awaitReason(t *testing.T, m *model.Model, want string) model.Reason {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for {
		all, err := m.Why(ctx, "q")
		if err != nil {
			t.Fatal(err)
		}
		if all[0].Code == want {
			return all[0]
		}
		if ctx.Err() != nil {
			t.Fatalf("the reason is %+v, not %s", all, want)
		}
	}
}

// TestWhy stops a queue in each way that there is, and has the reason found, and removed with what the
// console offers.
func TestWhy(t *testing.T) {
	for i := range stuck.Ways {
		w := &stuck.Ways[i]
		t.Run(w.Code, func(t *testing.T) {
			st := station.New(t, broker.Config{})
			s := st.Model.With(model.User{Name: "op", Role: model.Admin})
			q := &stuck.Queue{TB: t, Station: st, Name: "q"}
			q.Stop(w)
			r := awaitReason(t, st.Model, w.Code)
			if len(r.Evidence) == 0 && w.Code != "paused" || r.Remedy == "" {
				t.Errorf("%+v", r)
			}
			var err error
			switch w.Code {
			case "paused":
				err = s.Pause(t.Context(), "q", false)
			case "selector":
				_, err = s.Move(t.Context(), "q", broker.Selection{}, message.Destination{Kind: message.Queue, Name: "other"})
			case "transaction":
				err = s.EndTransaction(t.Context(), "1:71:", true)
			default:
				if len(r.Connections) != 1 {
					t.Fatalf("which connections are in the way? %+v", r)
				}
				err = s.Disconnect(r.Connections[0])
			}
			if err != nil {
				t.Fatal(err)
			}
			drain(q)
			awaitReason(t, st.Model, "empty")
		})
	}
}

// drain takes what is there by now, also from those who got it when the queue went on.
func drain(q *stuck.Queue) {
	for _, c := range q.Broker.Connections() {
		_ = q.Broker.Disconnect(c.ID)
	}
	c := q.Connect("good")
	q.Subscribe(c, broker.Spec{Prefetch: 10})
	go func() {
		for {
			select {
			case d := <-c.Got:
				d.Sub.Ack(d, false, nil, nil)
			case <-q.Context().Done():
				return
			}
		}
	}()
}
