package master

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

func (r *rig) operator() *Scope { return &Scope{b: r.b} }

func (r *rig) beginReplay(q ReplayRequest) Replay {
	r.t.Helper()
	p, err := r.operator().BeginReplay(r.t.Context(), q, ResumeSame)
	if err != nil {
		r.t.Fatal(err)
	}
	return p
}

func (r *rig) continueReplay(p Replay) Replay {
	r.t.Helper()
	p, err := r.operator().ContinueReplay(r.t.Context(), p.ID)
	if err != nil {
		r.t.Fatal(err)
	}
	return p
}

// replay runs a replay to its end, and checks how many messages it has sent.
func (r *rig) replay(q ReplayRequest, want int) Replay {
	r.t.Helper()
	p := r.beginReplay(q)
	for !p.Done {
		p = r.continueReplay(p)
	}
	if _, err := r.operator().EndReplay(r.t.Context(), p.ID); err != nil || p.Sent != want || p.Total != want {
		r.t.Fatalf("got %+v and %v, want %d messages", p, err, want)
	}
	return p
}

// consumes acknowledges the messages with the numbers from first to last.
func (o *client) consumes(t testing.TB, first, last int) {
	t.Helper()
	for n := first; n <= last; n++ {
		ack(t, o.expect(strconv.Itoa(n))[0], false)
	}
}

func TestReplayKeepsTheMessage(t *testing.T) {
	r, q := newRig(t, func(c *Config) { c.NoScheduler = true }), queueNamed("q")
	a, m := r.connect("a"), persistent(q, "1")
	m.CorrelationID, m.GroupID, m.GroupSeq, m.Type, m.Priority, m.Timestamp = "c", "g", 3, "t", 7, 5
	m.Expiration = time.Now().Add(time.Hour).UnixMilli()
	m.Properties = []message.Property{{Name: "region", Value: int16(1)}, {Name: propDelay, Value: int64(3_600_000)}}
	a.send(m, nil)
	a.subscribe(broker.Spec{Destination: q})
	a.consumes(t, 1, 1)
	r.quiet()
	r.cfg.NoScheduler = false
	r.failover()
	p := r.replay(ReplayRequest{Queue: "q"}, 1)
	a = r.connect("a")
	a.subscribe(broker.Spec{Destination: q})
	got := a.expect("1")[0].Message
	header := func(m *message.Message) string {
		return fmt.Sprint(m.JMSMessageID(), m.Destination, m.Original, m.CorrelationID, m.GroupID, m.GroupSeq, m.Type, m.Priority, m.Timestamp, m.Persistent)
	}
	if header(got) != header(m) || got.Key() == m.Key() || got.Expiration != 0 {
		t.Errorf("got %+v, want a copy of %+v", got, m)
	}
	if want := []message.Property{m.Properties[0], {Name: propReplay, Value: p.ID}, {Name: propReplaySource, Value: "queue://q"}}; !slices.Equal(got.Properties[:3], want) {
		t.Errorf("got %v, want %v", got.Properties, want)
	}
}

func TestStoredMessageOutlivesALowerSizeLimit(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a := r.connect("a")
	a.send(persistent(q, "100"), nil)
	a.subscribe(broker.Spec{Destination: q})
	a.consumes(t, 100, 100)
	r.quiet()
	r.cfg.Limits.MessageSize = 2
	r.failover()
	_, err := r.b.Post(t.Context(), persistent(q, "101"))
	wantKind(t, err, broker.KindResourceLimit)
	r.replay(ReplayRequest{Queue: "q"}, 1)
	if n, err := r.b.Copy(t.Context(), "q", Selection{}, queueNamed("copies")); n != 1 || err != nil {
		t.Errorf("copied %d messages: %v", n, err)
	}
	if c, err := r.operator().Move(t.Context(), "q", Selection{}, queueNamed("moved")); c.Done != 1 || err != nil {
		t.Errorf("moved %d messages: %v", c.Done, err)
	}
}

func TestReplayIsCountedInTurns(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	a.send(persistent(queueNamed("q"), "1"), nil)
	a.subscribe(broker.Spec{Destination: queueNamed("q")})
	a.consumes(t, 1, 1)
	r.quiet()
	other := r.b.Budget().Hold(budget.Operate, nil)
	if err := other.Resize(math.MaxInt); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := r.operator().BeginReplay(ctx, ReplayRequest{Queue: "q"}, ResumeSame); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a replay without a turn has returned %v", err)
	}
	other.Release()
	r.replay(ReplayRequest{Queue: "q"}, 1)
}

func TestInterruptedReplaySendsNothingTwice(t *testing.T) {
	const n = history.MaxPage + 5
	r, q := newRig(t, nil), queueNamed("q")
	a := r.connect("a")
	a.sends(q, 1, n)
	a.subscribe(broker.Spec{Destination: q})
	a.consumes(t, 1, n)
	request := ReplayRequest{Queue: "q", From: time.Now().Add(-time.Hour), Label: "1h", To: queueNamed("again")}
	p := r.beginReplay(request)
	if lost := p; p.Creates != "queue://again" || r.operator().replayPage(t.Context(), r.b.current(), &lost) != nil || lost.Sent == 0 { // a step without its record
		t.Fatalf("got %+v", lost)
	}
	r.failover()
	r.continueReplay(p)
	other := request
	other.From, other.Label = request.From.Add(time.Minute), "59m"
	_, err := r.operator().BeginReplay(t.Context(), other, ResumeSame)
	wantKind(t, err, broker.KindInUse)
	other.Label = request.Label
	if resumed := r.replay(other, n); resumed.ID != p.ID || r.depth(request.To) != n {
		t.Errorf("got %+v and %d messages", resumed, r.depth(request.To))
	}
	a = r.connect("a")
	a.subscribe(broker.Spec{Destination: request.To})
	a.consumes(t, 1, n)
	r.replay(request, n)
	a.consumes(t, 1, n)
}

// A step has sent its page, but has not logged its progress. Then the page loses a message.
func TestErasureShiftsNoNumberOfAReplay(t *testing.T) {
	for name, want := range map[string][]string{"recorded": {"1", "2", "3"}, "release 0.5": {"1", "1", "2", "3"}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "", func(t *testing.T) {
				r, to := newRig(t, nil), queueNamed("again")
				r.consume("q", "alice", "1")
				r.quiet() // the later acknowledgements get another entry
				r.consume("q", "2", "3")
				p := r.beginReplay(ReplayRequest{Queue: "q", To: to})
				page, err := r.b.History(t.Context(), history.Query{Queue: "q"})
				if err != nil {
					t.Fatal(err)
				}
				lost := p
				lost.After.Through = page.Messages[1].Cursor.Entry
				if err := r.operator().replayPage(t.Context(), r.b.current(), &lost); err != nil || lost.Sent != 2 {
					t.Fatalf("got %+v and %v", lost, err)
				}
				if name != "recorded" {
					var b store.Batch
					b.SetRecord(numbersRecord(p.ID), "")
					if _, err := r.b.current().proposeAndWait(t.Context(), replayOp, &b, nil); err != nil {
						t.Fatal(err)
					}
				}
				r.erased(r.operator(), anywhere(">", Filter{Text: "alice"}), false)
				r.failover()
				if p = r.continueReplay(p); !p.Done || p.Sent != 3 || r.b.Record(numbersRecord(p.ID)) != "" {
					t.Errorf("got %+v and the numbers %q", p, r.b.Record(numbersRecord(p.ID)))
				}
				a := r.connect("a")
				a.subscribe(broker.Spec{Destination: to})
				a.expect(want...)
				a.nothing(r)
			})
		})
	}
}

func TestMessageKeepsItsNumberInAReplay(t *testing.T) {
	var n replayNumbers
	for _, step := range []struct {
		after uint32
		page  []uint32
		want  []uint64
		added bool
	}{
		{0, []uint32{1, 3, 4}, []uint64{1, 2, 3}, true},
		{0, []uint32{3, 4}, []uint64{2, 3}, false},
		{0, []uint32{1, 2, 4, 5}, []uint64{1, 4, 3, 5}, true}, // a gap has closed
		{2, []uint32{3, 5, 6}, []uint64{2, 5, 6}, true},
		{6, []uint32{7}, []uint64{7}, true},
	} {
		page := make([]history.Consumed, len(step.page))
		for i := range page {
			page[i].Cursor.N = step.page[i]
		}
		if got, added := n.assign(history.Cursor{N: step.after}, page); !slices.Equal(got, step.want) || added != step.added {
			t.Errorf("%+v: got %v and %t", step, got, added)
		}
	}
	if len(n.Exits) != 1 {
		t.Errorf("the record keeps %v", n.Exits)
	}
}

func TestReplayOfEarlierReplays(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, q := newRig(t, nil), queueNamed("q")
		a, all := r.connect("a"), ReplayRequest{Queue: "q", From: time.Now()}
		a.sends(q, 1, 2)
		a.subscribe(broker.Spec{Destination: q})
		a.consumes(t, 1, 2)
		r.quiet()
		time.Sleep(time.Minute)
		later := ReplayRequest{Queue: "q", From: time.Now()}
		first := r.replay(all, 2)
		a.consumes(t, 1, 2)
		for _, request := range []ReplayRequest{later, all, {Queue: "q", From: all.From, Selector: propReplay + " = '" + first.ID + "'"}} {
			r.replay(request, 2)
			a.consumes(t, 1, 2)
			a.nothing(r)
		}
	})
}

func TestReplayReportsMessagesThatItHasCountedButNotFound(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a := r.connect("a")
	a.sends(q, 1, 1)
	a.subscribe(broker.Spec{Destination: q})
	a.consumes(t, 1, 1)
	p := r.beginReplay(ReplayRequest{Queue: "q"})
	if err := r.b.current().changeReplay(t.Context(), p.ID, func(stored *Replay) { stored.After.N++ }); err != nil {
		t.Fatal(err)
	}
	if p = r.continueReplay(p); !p.Done || len(p.Gaps) != 1 {
		t.Errorf("got %+v", p)
	}
}

func TestReplayOfASubscriptionReachesNoOther(t *testing.T) {
	r, topic := newRig(t, nil), topicNamed("t.a")
	a, b := r.connect("a"), r.connect("b")
	a.subscribe(broker.Spec{Destination: topicNamed("t.*"), DurableName: "s"})
	b.subscribe(broker.Spec{Destination: topic, DurableName: "s"})
	a.sends(topic, 1, 1)
	a.consumes(t, 1, 1)
	b.consumes(t, 1, 1)
	r.replay(ReplayRequest{Client: "a", Subscription: "s"}, 1)
	if got := a.expect("1")[0].Message.Destination; got != topic {
		t.Errorf("the copy has the destination %v", got)
	}
	b.nothing(r)
	r.replay(ReplayRequest{Client: "a", Subscription: "s", To: topic}, 1)
	b.expect("1")
}

func TestReplayWaitsForAFullQueue(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, q := newRig(t, withPolicy(func(p *policy.Policy) { p.QueueMessages = 2 })), queueNamed("q")
		a := r.connect("a")
		a.subscribe(broker.Spec{Destination: q})
		for n := 1; n <= 3; n++ {
			a.sends(q, n, n)
			a.consumes(t, n, n)
		}
		p := r.continueReplay(r.continueReplay(r.beginReplay(ReplayRequest{Queue: "q"})))
		if !p.Waiting || p.Sent != 2 || p.Done {
			t.Fatalf("got %+v", p)
		}
		a.consumes(t, 1, 2)
		r.replay(ReplayRequest{Queue: "q"}, 3)
		a.consumes(t, 3, 3)
		a.nothing(r)
	})
}

func TestReplayRefusesGapsAndUnknownNames(t *testing.T) {
	r, q := newRig(t, withPolicy(func(p *policy.Policy) { p.NoHistory = true })), queueNamed("q")
	for n := 1; n <= 2; n++ { // the history lacks the first message
		a := r.connect("a")
		a.sends(q, n, n)
		a.subscribe(broker.Spec{Destination: q})
		a.consumes(t, n, n)
		r.quiet()
		withPolicy(func(*policy.Policy) {})(&r.cfg)
		r.failover()
	}
	for request, want := range map[ReplayRequest]broker.Kind{
		{Queue: "q"}: broker.KindInUse, {Queue: "qq"}: broker.KindNotFound, {Queue: "q", Selector: "a ="}: broker.KindInvalidArgument,
		{Queue: "q", SkipGaps: true, To: topicNamed("nobody")}: broker.KindInvalidDestination,
	} {
		_, err := r.operator().BeginReplay(t.Context(), request, ResumeSame)
		wantKind(t, err, want)
	}
	p, err := r.operator().BeginReplay(WithReview(t.Context(), &Review{DryRun: true}), ReplayRequest{Queue: "q"}, ResumeSame)
	if !errors.Is(err, ErrDryRun) || p.Total != 1 || len(p.Gaps) != 1 || r.depth(q) != 0 || r.b.Record(replaysRecord) != "" {
		t.Errorf("got %+v, %v", p, err)
	}
	if p = r.replay(ReplayRequest{Queue: "q", SkipGaps: true}, 1); len(p.Gaps) != 1 {
		t.Errorf("got %+v", p)
	}
}
