package master

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
)

func anywhere(name string, f Filter) Erasure { return Erasure{message.Destination{Name: name}, f} }

// erased runs an erasure, and returns its counts and what remains.
func (r *rig) erased(s *Scope, e Erasure, dryRun bool) (counts []string, remaining string) {
	r.t.Helper()
	r.quiet()
	done, err := s.Erase(WithReview(r.t.Context(), &Review{DryRun: dryRun}), e)
	if err != nil && !errors.Is(err, ErrDryRun) {
		r.t.Fatal(err)
	}
	for _, f := range done.Found {
		counts = append(counts, fmt.Sprint(f.Place(), " ", f.State, " ", f.Messages))
	}
	return counts, strings.Join(done.Remaining, " ")
}

func (r *rig) wantErased(e Erasure, want ...string) {
	r.t.Helper()
	if got, remaining := r.erased(r.operator(), e, false); !slices.Equal(got, want) || remaining != "" {
		r.t.Fatalf("erased %q, want %q. %s", got, want, remaining)
	}
}

// consume sends messages to a queue, and acknowledges them.
func (r *rig) consume(queue string, bodies ...string) {
	r.t.Helper()
	c := r.connect("c")
	defer c.c.Close()
	c.subscribe(broker.Spec{Destination: queueNamed(queue)})
	for _, body := range bodies {
		c.send(persistent(queueNamed(queue), body), nil)
		ack(r.t, c.expect(body)[0], false)
	}
}

func (r *rig) scopeOf(user string) *Scope {
	r.t.Helper()
	s, err := r.b.Scope(r.login(user).c.(*localConn).Principal.Load())
	r.must(err)
	return s
}

func TestErasureFindsEveryState(t *testing.T) {
	r := newRig(t, withBin)
	r.consume("a.gone", "x1", "keep")
	r.quiet()
	r.must(r.b.Delete(t.Context(), "a.gone"))
	p := r.connect("p")
	for _, body := range []string{"x2", "keep"} {
		for _, queue := range []string{"a.pending", "a.binned", "a.dead", "b"} {
			p.send(persistent(queueNamed(queue), body), nil)
		}
		p.sendVolatile(queueNamed("a.pending"), body+" in memory")
		p.send(scheduledTo(queueNamed("a.later"), body), nil)
	}
	r.must(r.b.Purge(t.Context(), "a.binned"))
	p.subscribe(broker.Spec{Destination: queueNamed("a.dead")})
	for _, d := range p.expect("x2", "keep") {
		r.settleAs(d, broker.Outcome{Result: broker.Poisoned})
	}
	p.subscribe(broker.Spec{Destination: topicNamed("*.t"), DurableName: "s", Pull: true})
	p.sendRetained("a.t", "x3", 0)
	p.sendRetained("b.t", "x4", 0)

	e := anywhere("a.>", Filter{Text: "x"})
	want := []string{"queue://ActiveMQ.DLQ dead 1", "queue://a.binned bin 1", "queue://a.dead history 1", "queue://a.gone history 1",
		"queue://a.later scheduled 1", "queue://a.pending pending 2", "topic://*.t (s of p) pending 1", "topic://a.t retained 1"}
	if preview, _ := r.erased(r.operator(), e, true); !slices.Equal(preview, want) {
		t.Errorf("the dry run has found %q", preview)
	}
	r.wantErased(e, want...)
	r.wantBodies("a.pending", "keep", "keep in memory")
	r.failover()
	r.wantErased(e)
	r.wantBodies("ActiveMQ.DLQ", "keep")
	r.wantBodies("b", "x2", "keep")
	r.wantJobs("ID:keep")
	r.wantRetained(map[string]string{"b.t": "x4"})
	r.wantHistory(history.Query{Queue: "a.gone"}, "keep c c")
	_, err := r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)
	r.must(err)
	r.wantBodies("a.binned", "keep")
}

// Whatever a consumer does with an erased message that it holds, the message does not return.
func TestErasureRevokesDeliveries(t *testing.T) {
	for _, how := range []broker.Result{broker.Consumed, broker.Returned, broker.Poisoned} {
		for _, send := range []func(message.Destination, string) *message.Message{persistent, volatileMessage} {
			r, q := newRig(t, withBin), queueNamed("q")
			c := r.connect("c")
			for _, body := range []string{"x", "keep"} {
				m := send(q, body)
				m.GroupID = "g"
				c.send(m, nil)
			}
			c.subscribe(broker.Spec{Destination: q, Prefetch: 1})
			held := c.expect("x")[0]
			r.wantErased(anywhere("q", Filter{ID: "ID:x"}), "queue://q in flight 1")
			r.settleAs(held, broker.Outcome{Result: how})
			c.expect("keep")
			c.nothing(r)
			r.wantBodies("q", "keep")
			r.wantHistory(history.Query{Queue: "q"})
			r.wantEvents("ID:x")
			if r.depth(queueNamed("ActiveMQ.DLQ")) > 0 {
				t.Errorf("outcome %v has left a dead letter", how)
			}
		}
	}
}

// A message moves into a place that the erasure has already searched.
func TestErasureFollowsAMove(t *testing.T) {
	r := newRig(t, withBin)
	p := r.connect("p")
	p.send(persistent(queueNamed("a"), "keep"), nil)
	p.send(persistent(queueNamed("b"), "x1"), nil)
	r.must(r.b.Purge(t.Context(), "b"))
	s := r.operator()
	e, err := s.newEraser(t.Context(), r.b.current(), anywhere(">", Filter{Text: "x"}))
	r.must(err)
	r.must(e.eraseMailboxes(t.Context()))
	_, err = r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)
	r.must(err)
	_, err = r.b.Move(t.Context(), "b", Selection{}, queueNamed("a"))
	r.must(err)
	r.must(e.run(t.Context()))
	r.wantBodies("a", "keep")
}

func TestErasureReachesConsumedDeadLetters(t *testing.T) {
	r := newRig(t, nil)
	c := r.connect("c")
	for _, name := range []string{"a", "b"} {
		c.subscribe(broker.Spec{Destination: queueNamed(name)})
		c.send(persistent(queueNamed(name), name), nil)
		r.settleAs(c.expect(name)[0], broker.Outcome{Result: broker.Poisoned})
	}
	c.subscribe(broker.Spec{Destination: queueNamed("ActiveMQ.DLQ")})
	ack(t, c.expect("a", "b")[1], true)
	r.erased(r.operator(), anywhere("a", Filter{}), false)
	page, err := r.b.History(t.Context(), history.Query{Queue: "ActiveMQ.DLQ"})
	if err != nil || len(page.Messages) != 1 || page.Messages[0].Message.ID != "ID:b" {
		t.Errorf("got %+v, %v", page, err)
	}
}

func TestErasureClearsMemory(t *testing.T) {
	r, topic := newRig(t, withPolicy(func(p *policy.Policy) { p.Recovery = policy.RecoverCount })), topicNamed("t")
	tap, err := r.b.Tap("q", "")
	r.must(err)
	defer tap.Close()
	c, late := r.connect("c"), r.connect("late")
	c.subscribe(broker.Spec{Destination: topic, Prefetch: 1})
	c.sendVolatile(topic, "keep", "x", "next")
	c.sendVolatile(queueNamed("q"), "x", "keep")
	first := c.expect("keep")[0]
	r.wantErased(anywhere(">", Filter{Selector: "JMSMessageID = 'ID:x'"}), "queue://q pending 1", "topic://t pending 1", "topic://t retained 1")
	ack(t, first, false)
	c.expect("next")
	late.subscribe(broker.Spec{Destination: topic, Retroactive: true})
	late.expect("keep", "next")
	r.wantEvents("ID:x")
	if got, _ := r.tapped(tap); got != "k" || len(r.trace("ID:keep").Events) == 0 {
		t.Errorf("the tap has %q, and the trace of another message is %v", got, r.trace("ID:keep").Events)
	}
}

func TestErasureReportsPreparedBranches(t *testing.T) {
	simulate(t, "rollback", func(t *testing.T) {
		r := newRig(t, nil)
		a, _ := r.prepared(false)
		_, remaining := r.erased(r.operator(), anywhere(">", Filter{}), false)
		if !strings.Contains(remaining, "holds a message in queue://in") || !strings.Contains(remaining, "sends a message to queue://out") {
			t.Errorf("got %q", remaining)
		}
		r.must(a.rollback(branchName))
		if _, remaining = r.erased(r.operator(), anywhere(">", Filter{}), false); remaining != "" || r.depth(queueNamed("in")) > 0 {
			t.Errorf("%d messages remain. %s", r.depth(queueNamed("in")), remaining)
		}
	})
}

func TestErasureNeedsPermissions(t *testing.T) {
	r := newRig(t, withPermissions)
	root := r.login("root")
	root.subscribe(broker.Spec{Destination: topicNamed("t.t"), DurableName: "s", Pull: true})
	root.subscribe(broker.Spec{Destination: queueNamed("t.dead")})
	for _, d := range []message.Destination{queueNamed("t.q"), queueNamed("hidden.q"), topicNamed("t.t"), queueNamed("t.dead")} {
		root.send(persistent(d, "x"), nil)
	}
	r.settleAs(root.expect("x")[0], broker.Outcome{Result: broker.Poisoned})
	reader := r.scopeOf("r")
	for _, d := range []message.Destination{{Name: "hidden.q"}, topicNamed("t.t")} {
		_, err := reader.Erase(t.Context(), Erasure{Destination: d})
		wantKind(t, err, broker.KindSecurity)
	}
	if _, remaining := r.erased(reader, anywhere("t.dead", Filter{}), false); remaining != notPermitted {
		t.Errorf("got %q", remaining)
	}
	if got, remaining := r.erased(reader, anywhere(">", Filter{}), false); !slices.Equal(got, []string{"queue://t.q pending 1"}) || remaining != notSearched {
		t.Errorf("got %q. %s", got, remaining)
	}
	r.wantBodies("hidden.q", "x")
	r.wantBodies("ActiveMQ.DLQ", "x")
}

// Only a request that asks for it ends the history, and the bin keeps the pending messages all the same.
func TestForcedRequestsEndTheHistory(t *testing.T) {
	requests := map[string]func(*Scope, *Review) error{
		"purge":  func(s *Scope, v *Review) error { return s.Purge(WithReview(t.Context(), v), "a.q") },
		"delete": func(s *Scope, v *Review) error { return s.Delete(WithReview(t.Context(), v), "a.q") },
		"remove": func(s *Scope, v *Review) error {
			_, err := s.Remove(WithReview(t.Context(), v), "a.*", Selection{Text: "x"})
			return err
		},
	}
	for name, request := range requests {
		for _, ends := range []bool{false, true} {
			r := newRig(t, withBin)
			r.consume("a.q", "x1")
			r.consume("b.q", "x2")
			r.connect("p").send(persistent(queueNamed("a.q"), "x3"), nil)
			r.quiet()
			if err := request(r.operator(), &Review{DryRun: true, Force: true, EndsHistory: ends}); !errors.Is(err, ErrDryRun) {
				t.Fatalf("%s: %v", name, err)
			}
			r.wantHistory(history.Query{Queue: "a.q"}, "x1 c c")
			review := Review{Force: true, EndsHistory: ends}
			if err := request(r.operator(), &review); err != nil || review.HistoryEnded != ends {
				t.Fatalf("%s: the history has ended: %v, %v", name, review.HistoryEnded, err)
			}
			want := []string{"x1 c c"}
			if ends {
				want = nil
			}
			r.wantHistory(history.Query{Queue: "a.q"}, want...)
			r.wantHistory(history.Query{Queue: "b.q"}, "x2 c c")
			_, err := r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)
			r.must(err)
			r.wantBodies("a.q", "x3")
		}
	}
}

func TestForcedRemovalRevealsNoHiddenMessage(t *testing.T) {
	r := newRig(t, withHiding)
	r.consume("secret.q", "x1")
	r.consume("open.q", "x2")
	r.quiet()
	for _, dryRun := range []bool{true, false} {
		for name, want := range map[string]int{"secret.q": 0, "*.q": 1} {
			review := Review{DryRun: dryRun, Force: true, EndsHistory: true}
			_, err := r.operator().Remove(WithReview(t.Context(), &review), name, Selection{Text: "x"})
			if !review.HistoryEnded || review.Consumed != want {
				t.Errorf("%s, dry run %t: %d consumed messages, %v", name, dryRun, review.Consumed, err)
			}
		}
	}
	r.wantErased(anywhere(">", Filter{}))
}

func TestErasureWaitsForTheUpgrade(t *testing.T) {
	r := newRig(t, func(c *Config) { withBin(c); c.MembersUpgraded = func() bool { return false } })
	r.consume("q", "x1")
	r.connect("p").send(persistent(queueNamed("q"), "x2"), nil)
	_, err := r.operator().Erase(t.Context(), anywhere("q", Filter{}))
	wantKind(t, err, broker.KindInUse)
	review := Review{Force: true, EndsHistory: true}
	if _, err := r.operator().Remove(WithReview(t.Context(), &review), "q", Selection{}); err != nil || review.HistoryEnded || review.HistoryStays == "" {
		t.Fatalf("the history stays because of %q; %v", review.HistoryStays, err)
	}
	r.wantInBin(1)
	r.must(r.b.Forget(t.Context(), r.b.InBin()[0].ID))
	r.wantHistory(history.Query{Queue: "q"}, "x1 c c")
}

func TestDeletedBinEntryLeavesNoHistory(t *testing.T) {
	r := newRig(t, withBin)
	r.consume("q", "x1")
	r.connect("p").send(persistent(queueNamed("q"), "x2"), nil)
	r.must(r.b.Purge(t.Context(), "q"))
	r.must(r.b.Forget(t.Context(), r.b.InBin()[0].ID))
	r.wantHistory(history.Query{Queue: "q"}, "x1 c c")
	if steps := r.trace("ID:x2").Logged; len(steps) > 0 {
		t.Errorf("the trace has %v", steps)
	}
}
