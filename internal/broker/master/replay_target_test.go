package master

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// replayRefusing checks that a replay and its dry run count the same refusals.
func (r *rig) replayRefusing(q ReplayRequest, sent int, want refusalCounts) {
	r.t.Helper()
	dry, err := r.operator().BeginReplay(WithReview(r.t.Context(), &Review{DryRun: true}), q, ResumeSame)
	if !errors.Is(err, ErrDryRun) || dry.Total != sent || !maps.Equal(dry.Expected, want) {
		r.t.Fatalf("got %+v and %v, want %d messages and %v", dry, err, sent, want)
	}
	p := dry
	if sent > 0 {
		p = r.replay(q, sent)
	}
	if refused, sentences := p.Omissions(); refused != want.sum() || len(sentences) != len(want) || len(p.Gaps) > 0 {
		r.t.Errorf("got %+v, want %v", p, want)
	}
}

func (o *client) unsubscribe(s *subscription) {
	o.t.Helper()
	if err := wait(o.t, s.Close); err != nil {
		o.t.Fatal(err)
	}
}

func TestReplayGivesASubscriptionWhatItAcceptsToday(t *testing.T) {
	for name, c := range map[string]struct {
		now     broker.Spec
		want    []string
		refused refusalCounts
	}{
		"unchanged":      {broker.Spec{Destination: topicNamed("t.*")}, []string{"1", "2"}, nil},
		"wider":          {broker.Spec{Destination: topicNamed(">")}, []string{"1", "2"}, nil},
		"narrower":       {broker.Spec{Destination: topicNamed("t.b")}, []string{"2"}, refusalCounts{refusedTopic: 1}},
		"other topic":    {broker.Spec{Destination: topicNamed("news")}, nil, refusalCounts{refusedTopic: 2}},
		"other wildcard": {broker.Spec{Destination: topicNamed("news.*")}, nil, refusalCounts{refusedTopic: 2}},
		"selector":       {broker.Spec{Destination: topicNamed("t.*"), Selector: "JMSMessageID = 'ID:1'"}, []string{"1"}, refusalCounts{refusedSelector: 1}},
		"noLocal":        {broker.Spec{Destination: topicNamed("t.*"), NoLocal: true}, []string{"2"}, refusalCounts{refusedLocal: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, nil)
			a, topics := r.connect("a"), map[string]message.Destination{"1": topicNamed("t.a"), "2": topicNamed("t.b")}
			first := a.subscribe(broker.Spec{Destination: topicNamed("t.*"), DurableName: "s"})
			a.send(persistent(topics["1"], "1"), nil)
			r.connect("b").send(persistent(topics["2"], "2"), nil)
			a.consumes(t, 1, 2)
			a.unsubscribe(first)
			c.now.DurableName = "s"
			a.subscribe(c.now)
			r.replayRefusing(ReplayRequest{Client: "a", Subscription: "s"}, len(c.want), c.refused)
			for _, d := range a.expect(c.want...) {
				if d.Message.Destination != topics[bodyOf(d)] {
					t.Errorf("message %s has the destination %v", bodyOf(d), d.Message.Destination)
				}
			}
			a.nothing(r)
		})
	}
}

func TestReplayRespectsThePermissionsOfAnAbsentOwner(t *testing.T) {
	r, topic := newRig(t, withPermissions), topicNamed("t.a")
	a, request := r.login("rwa"), ReplayRequest{Client: "rwa", Subscription: "s"}
	s := a.subscribe(broker.Spec{Destination: topic, DurableName: "s"})
	a.sends(topic, 1, 1)
	a.consumes(t, 1, 1)
	a.unsubscribe(s)
	r.replayRefusing(request, 1, nil)
	r.quiet()
	withoutPermissions := &access.Guard{Login: r.cfg.Access().Login, Permissions: new(access.Permissions)}
	r.cfg.Access = func() *access.Guard { return withoutPermissions }
	r.failover()
	r.replayRefusing(request, 0, refusalCounts{refusedOwner: 1})
}

func TestReplayOfADeletedQueueIsNotRouted(t *testing.T) {
	orders, billing := queueNamed("orders"), queueNamed("billing")
	forwarding := func(only bool) func(*Config) {
		return func(c *Config) {
			c.Virtual.Composites = []policy.Composite{{Destination: orders, ForwardOnly: only, Forward: []policy.Forward{{Destination: billing}}}}
		}
	}
	r := newRig(t, forwarding(false))
	a := r.connect("a")
	a.sends(orders, 1, 2)
	s := a.subscribe(broker.Spec{Destination: orders})
	a.consumes(t, 1, 2)
	a.unsubscribe(s)
	r.quiet()
	if err := r.b.Delete(t.Context(), orders.Name); err != nil {
		t.Fatal(err)
	}
	if p := r.replay(ReplayRequest{Queue: "orders"}, 2); p.Creates != orders.String() || r.depth(orders) != 2 || r.depth(billing) != 2 {
		t.Errorf("got %+v, with %d messages in orders and %d in billing", p, r.depth(orders), r.depth(billing))
	}
	forwarding(true)(&r.cfg)
	r.failover()
	r.replayRefusing(ReplayRequest{Queue: "orders"}, 0, refusalCounts{refusedForwarded: 2})
	r.replay(ReplayRequest{Queue: "orders", To: orders}, 2)
	r.wantBodies("billing", "1", "2", "1", "2")
}

func TestWildcardCoversWhatTheUserMayRead(t *testing.T) {
	r := newRig(t, withPermissions)
	root := r.login("root")
	for n, name := range []string{"t.a", "hidden.a", "t.b"} {
		root.subscribe(broker.Spec{Destination: queueNamed(name)})
		root.sends(queueNamed(name), n, n)
		root.consumes(t, n, n)
	}
	r.quiet()
	reader, writer := r.scopeOf("r"), r.scopeOf("rw")
	page, err := reader.History(t.Context(), history.Query{Pattern: queueNamed(">")})
	if err != nil || len(page.Messages) != 2 || page.Messages[1].Place.Name != "t.b" {
		t.Errorf("got %+v, %v", page, err)
	}
	for user, pattern := range map[*Scope]string{reader: "t.*", writer: ">"} {
		_, err = user.BeginReplay(t.Context(), ReplayRequest{Queue: pattern}, ResumeSame)
		wantKind(t, err, broker.KindSecurity)
	}
	p, err := writer.BeginReplay(t.Context(), ReplayRequest{Queue: "t.*"}, ResumeSame)
	if err != nil || r.continueReplay(p).Sent != 2 {
		t.Fatalf("got %+v, %v", p, err)
	}
	for _, d := range []*broker.Delivery{await(t, root.got), await(t, root.got)} {
		if want := map[string]string{"0": "t.a", "2": "t.b"}[bodyOf(d)]; d.Message.Destination.Name != want {
			t.Errorf("message %s has reached %v", bodyOf(d), d.Message.Destination)
		}
	}
}

func TestTopicPatternSelectsWithinAWildcardSubscription(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	a.subscribe(broker.Spec{Destination: topicNamed("*.eu"), DurableName: "s"})
	a.sends(topicNamed("payments.eu"), 1, 1)
	a.sends(topicNamed("orders.eu"), 2, 2)
	a.consumes(t, 1, 2)
	r.wantHistory(history.Query{Pattern: topicNamed("orders.>")}, "2 a a")
}

func TestReplayWithNewIDsSendsNothingTwice(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a, request := r.connect("a"), ReplayRequest{Queue: "q", NewIDs: true}
	m := persistent(q, "1")
	m.Native = &message.Native{ID: "ID:chosen", Form: message.Lost}
	a.send(m, nil)
	a.subscribe(broker.Spec{Destination: q})
	a.consumes(t, 1, 1)
	if lost := r.beginReplay(request); r.operator().replayPage(t.Context(), r.b.current(), &lost) != nil || lost.Sent != 1 { // a step without its record
		t.Fatalf("got %+v", lost)
	}
	r.failover()
	_, err := r.operator().BeginReplay(t.Context(), ReplayRequest{Queue: "q"}, ResumeSame)
	wantKind(t, err, broker.KindInUse)
	r.replay(request, 1)
	a = r.connect("a")
	a.subscribe(broker.Spec{Destination: q})
	d := a.expect("1")[0]
	id := d.Message.JMSMessageID()
	if id == "ID:chosen" || id == m.ID || textProperty(d.Message, propReplayOriginal) != "ID:chosen" {
		t.Errorf("got %+v", d.Message)
	}
	ack(t, d, false)
	a.nothing(r)
	r.replay(ReplayRequest{Queue: "q", To: queueNamed("both")}, 1)
	r.replay(ReplayRequest{Queue: "q", To: queueNamed("copy"), MessageID: id}, 1)
}

func TestReplayReportsNonPersistentMessages(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, q := newRig(t, nil), queueNamed("q")
		a, began := r.connect("a"), time.Now()
		a.subscribe(broker.Spec{Destination: q})
		a.send(volatileMessage(q, "1"), nil)
		a.consumes(t, 1, 1)
		r.quiet()
		time.Sleep(time.Minute)
		for from, want := range map[time.Time]string{began: q.String(), time.Now(): ""} {
			if p := r.beginReplay(ReplayRequest{Queue: "q", From: from}); p.Volatile != want {
				t.Errorf("got %+v", p)
			}
		}
	})
}

func TestRecordOfAReplayHoldsItsInputAndForgetsItsFilter(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, q := newRig(t, nil), queueNamed("q")
		a := r.connect("a")
		a.send(persistent(q, "alice"), nil)
		a.subscribe(broker.Spec{Destination: q})
		ack(t, a.expect("alice")[0], false)
		request := ReplayRequest{Queue: "q", Text: "alice", To: queueNamed("again")}
		p := r.beginReplay(request)
		if held := ReplayInput(r.cfg.Store); len(held) != 1 || held[0].First == 0 || held[0].First >= held[0].Last {
			t.Errorf("the replay holds %v", held)
		}
		if r.continueReplay(p); strings.Contains(r.b.Record(replaysRecord), "alice") || len(ReplayInput(r.cfg.Store)) > 0 {
			t.Errorf("the record is %s", r.b.Record(replaysRecord))
		}
		if again := r.beginReplay(request); again.ID != p.ID || !again.Done {
			t.Errorf("got %+v", again)
		}
	})
}

func TestAbandonedReplayIsForgotten(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, nil)
		old := Replay{ID: "old", Queue: "q", Text: "alice", Moved: time.Now().Add(time.Minute - replayLife)}
		if err := r.b.current().changeReplays(t.Context(), func(all *replayList) error { return all.add(old) }); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(time.Hour + time.Minute); r.b.Record(replaysRecord) != "" {
			t.Errorf("the record is %s", r.b.Record(replaysRecord))
		}
	})
}

func TestReplayOfTheLastReleaseResumes(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a := r.connect("a")
	a.sends(q, 1, 3)
	a.subscribe(broker.Spec{Destination: q})
	a.consumes(t, 1, 3)
	r.quiet()
	page, err := r.b.History(t.Context(), history.Query{Queue: "q"})
	if err != nil {
		t.Fatal(err)
	}
	after, now := page.Messages[0].Cursor, time.Now().Format(time.RFC3339Nano)
	var b store.Batch
	b.SetRecord(replaysRecord, fmt.Sprintf(`[{"ID":"OLD","User":"","Began":%q,"Queue":"q","Selector":"JMSPriority >= 0","To":{"Kind":0,"Name":""},`+
		`"Total":3,"After":{"Entry":%d,"N":%d,"Through":%d},"Number":1,"Sent":1,"Moved":%[1]q}]`, now, after.Entry, after.N, after.Through))
	if _, err := r.b.current().proposeAndWait(t.Context(), replayOp, &b, nil); err != nil {
		t.Fatal(err)
	}
	if p := r.replay(ReplayRequest{Queue: "q", Selector: "JMSPriority >= 0"}, 3); p.ID != "OLD" || len(p.Gaps) > 0 {
		t.Errorf("got %+v", p)
	}
	a.consumes(t, 2, 3)
	a.nothing(r)
}

func TestInterruptedStepCountsEachMessageOnce(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		in, out := queueNamed("in"), queueNamed("out")
		r, q := newRig(t, func(c *Config) {
			withPolicy(func(p *policy.Policy) { p.QueueMessages = 2 })(c)
			c.Virtual.Composites = []policy.Composite{{Destination: in, ForwardOnly: true, Forward: []policy.Forward{{Destination: out, Selector: "JMSMessageID <> 'ID:1'"}}}}
		}), queueNamed("q")
		a := r.connect("a")
		a.subscribe(broker.Spec{Destination: q})
		for n := 1; n <= 4; n++ {
			a.send(persistent(q, strconv.Itoa(n)), nil)
			a.consumes(t, n, n)
		}
		p := r.continueReplay(r.beginReplay(ReplayRequest{Queue: "q", To: in}))
		a.subscribe(broker.Spec{Destination: out})
		a.consumes(t, 2, 3)
		if p = r.continueReplay(p); !p.Done || p.Sent != 3 || p.Unrouted != 1 {
			t.Errorf("got %+v", p)
		}
	})
}
