package model_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/station"
	"github.com/quorate/quorate/internal/testkit/stuck"
)

// awaitReason polls until the first reason has the wanted code. Clients and their messages arrive
// asynchronously.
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
			t.Fatalf("got reasons %+v, want %s first", all, want)
		}
	}
}

// TestWhy stalls a queue in every known way. It checks that Why finds the cause, and that a console
// operation removes it.
func TestWhy(t *testing.T) {
	for i := range stuck.Ways {
		w := &stuck.Ways[i]
		t.Run(w.Code, func(t *testing.T) {
			st := station.New(t, master.Config{})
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
				_, err = s.Move(t.Context(), "q", master.Selection{}, message.Destination{Kind: message.Queue, Name: "other"})
			case "transaction":
				err = s.EndTransaction(t.Context(), "1:71:", true)
			default:
				if len(r.Connections) != 1 {
					t.Fatalf("want exactly one blocking connection: %+v", r)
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

// A bridge's selector also has the conditions of its remote consumer.
func TestWhyBlamesABridgeOnlyForForwardedMessages(t *testing.T) {
	for _, path := range []any{nil, "[east]"} {
		st := station.New(t, master.Config{})
		q := &stuck.Queue{TB: t, Station: st, Name: "q"}
		c, m := q.Connect("bridge"), &message.Message{ID: "ID:1", Destination: message.Destination{Kind: message.Queue, Name: "q"}, Persistent: true}
		if path != nil {
			m = m.With(message.BrokerPath, path)
		}
		if err := c.Conn.Send(broker.Producer{Forwarded: path != nil}, m, nil, nil); err != nil {
			t.Fatal(err)
		}
		q.Subscribe(c, broker.Spec{Prefetch: 1, Selector: "colour = 'red' AND " + message.BrokerPath + " IS NULL"})
		if r := awaitReason(t, st.Model, "selector"); strings.Contains(r.Remedy, "messageTTL") != (path != nil) {
			t.Errorf("path %v: the remedy is %q", path, r.Remedy)
		}
	}
}

// drain consumes all messages of the queue. It first disconnects the existing clients, which may
// have received messages when the queue resumed.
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

func TestWhyNamesAPoisonMessage(t *testing.T) {
	st := station.New(t, master.Config{})
	q := &stuck.Queue{TB: t, Station: st, Name: "q"}
	var id string
	q.Stop(&stuck.Way{Stop: func(q *stuck.Queue) {
		for range 2 {
			c := q.Connect("crashing")
			q.Subscribe(c, broker.Spec{Prefetch: 1})
			id = (<-c.Got).Message.JMSMessageID()
			c.Conn.Close()
		}
	}})
	if r := awaitReason(t, st.Model, "poison"); !strings.Contains(r.Text, id) {
		t.Errorf("the reason does not name the message %s: %+v", id, r)
	}
}

// A consumer with a full prefetch gets no blame while it acknowledges messages, even beside one that hangs.
func TestWhyTellsWorkingFromHung(t *testing.T) {
	st := station.New(t, master.Config{})
	q := &stuck.Queue{TB: t, Station: st, Name: "q"}
	for range 5 {
		st.Send(t, "q", "work")
	}
	worker, acked := q.Connect("worker"), make(chan error, 1)
	q.Subscribe(worker, broker.Spec{Prefetch: 1})
	d := <-worker.Got
	d.Sub.Ack(d, false, nil, func(err error) { acked <- err })
	if err := <-acked; err != nil {
		t.Fatal(err)
	}
	<-worker.Got
	now := st.Broker.ConsumersOf(message.Destination{Kind: message.Queue, Name: "q"})[0].LastAck
	m := model.New(st, func() time.Time { return now })
	if r := awaitReason(t, m, "moving"); !strings.Contains(r.Text, "working through") || len(r.Connections) > 0 {
		t.Errorf("the working consumer: %+v", r)
	}

	hung := q.Connect("hung")
	q.Subscribe(hung, broker.Spec{Prefetch: 1})
	<-hung.Got
	if r := awaitReason(t, m, "held"); len(r.Connections) != 1 || !strings.Contains(r.Evidence[0], "hung of q") || !strings.Contains(r.Text, "may still be processing") {
		t.Errorf("one of two consumers has just received its first message: %+v", r)
	}
	now = now.Add(time.Minute)
	if r := awaitReason(t, m, "held"); len(r.Connections) != 2 || !strings.Contains(strings.Join(r.Evidence, " "), "its last acknowledgement was at") {
		t.Errorf("both consumers hang: %+v", r)
	} else if !strings.Contains(r.Text, "without acknowledging") {
		t.Errorf("the hung consumers get no blame: %+v", r)
	}
}
