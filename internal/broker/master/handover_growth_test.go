package master

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
)

const handoverTestLimit = 105 << 10 // ten messages of handoverBody

var handoverBody = strings.Repeat(".", 5<<10) // volatileMessage also uses it as the ID

// A handover passes on all messages that arrive after its check, however they arrive.
func TestHandoverPassesOnItsGrowth(t *testing.T) {
	const n = 30
	q, topic := queueNamed("q"), topicNamed("t")
	subscribe := func(o *client, retroactive bool) {
		for i := range n / 5 {
			o.subscribe(broker.Spec{ID: fmt.Sprint(i), Destination: topic, Retroactive: retroactive, Pull: true})
		}
	}
	sendAll := func(o *client, tx broker.Tx) {
		for range n {
			o.send(volatileMessage(q, handoverBody), tx)
		}
	}
	for name, run := range map[string]func(r *rig, a *client, begin func()){
		"sends": func(_ *rig, a *client, begin func()) {
			begin()
			sendAll(a, nil)
		},
		"sends between the check and the handover": func(r *rig, a *client, _ func()) {
			sendAll(a, nil)
			r.b.BeginHandover(context.Background(), HandoverOptions{Lossless: true})
		},
		"sends in flight": func(r *rig, a *client, begin func()) {
			resume := r.log.pause()
			r.must(a.c.Send(broker.Producer{}, persistent(q, "stored"), nil, nil))
			for range n {
				r.must(a.c.Send(broker.Producer{}, volatileMessage(q, handoverBody), nil, nil))
			}
			begin()
			resume()
		},
		"prepared branch": func(r *rig, a *client, begin func()) {
			subscribe(r.connectAs(resuming), false)
			tx := a.begin(branchName)
			for range 5 {
				a.send(volatileMessage(topic, handoverBody), tx)
			}
			_, err := a.prepare(branchName)
			r.must(err)
			begin()
			a.mustCommit()
		},
		"retroactive subscriptions": func(r *rig, a *client, begin func()) {
			subscriber := r.connectAs(resuming)
			for range 5 {
				a.sendVolatile(topic, handoverBody)
			}
			begin()
			subscribe(subscriber, true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, func(c *Config) {
					c.Limits.Handover = handoverTestLimit
					c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Recovery, p.RecoverySize = policy.RecoverCount, 5 })}
				})
				a := r.connect("")
				a.send(persistent(q, "creates the queue"), nil)
				run(r, a, func() { r.b.BeginHandover(t.Context(), HandoverOptions{}) })
				synctest.Wait()
				if report := r.transfer(); report.Messages != n || report.Discarded != 0 {
					t.Errorf("got %+v, want %d messages", report, n)
				}
			})
		})
	}
}

func TestGrowingBacklogEndsTheWaitForAcknowledgements(t *testing.T) {
	for _, c := range []struct {
		size     int64
		messages int
		want     time.Duration
	}{{math.MaxInt64, 5, handoverQuiet}, {math.MaxInt64, 6, handoverPoll}, {handoverTestLimit / 2, 3, handoverPoll}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.Limits.Handover = handoverTestLimit })
			q, a := queueNamed("q"), r.connect("")
			a.send(persistent(q, "never acknowledged"), nil)
			a.subscribe(broker.Spec{Destination: q})
			a.expect("never acknowledged")
			began, waited := time.Now(), make(chan time.Duration)
			go func() {
				r.b.BeginHandover(t.Context(), HandoverOptions{Lossless: true, Size: c.size})
				waited <- time.Since(began)
			}()
			synctest.Wait()
			for range c.messages {
				a.sendVolatile(q, handoverBody)
			}
			if got := <-waited; got != c.want {
				t.Errorf("%+v: the wait lasted %v", c, got)
			}
		})
	}
}

// The limit for detached subscriptions does not apply to a handover, at this master or at the next ones.
func TestDetachedSubscriptionsKeepTheGrowth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Limits.Budget = budget.New(128 << 20) })
		n := 2*r.b.current().cfg.Limits.Handover>>20 + 1
		a, p, m := r.connectAs(resuming), r.connect(""), volatileMessage(topicNamed("t"), "m")
		for i := range n {
			a.subscribe(broker.Spec{ID: fmt.Sprint(i), Destination: m.Destination})
		}
		r.b.BeginHandover(t.Context(), HandoverOptions{Lossless: true})
		m.Body = make([]byte, 1<<20)
		p.send(m, nil)
		synctest.Wait()
		a.local().expectReconnect()
		a.c.Close()
		for range 2 {
			time.Sleep(2 * detachedCheck)
			if report := r.export(); report.Messages != n {
				t.Fatalf("got %+v, want %d messages", report, n)
			}
			r.failover()
		}
	})
}

func TestCopyDuringAHandover(t *testing.T) {
	r := newRig(t, nil)
	r.connect("").sends(queueNamed("q"), 1, 1)
	r.b.BeginHandover(t.Context(), HandoverOptions{})
	_, err := r.b.Copy(t.Context(), "q", Selection{}, queueNamed("to"))
	wantKind(t, err, broker.KindNotMaster)
}

func TestPurgedDeliveryIsNotDiscarded(t *testing.T) {
	r := newRig(t, nil)
	a, q := r.connect(""), queueNamed("q")
	a.sendVolatile(q, "m")
	a.subscribe(broker.Spec{Destination: q})
	a.expect("m")
	r.must(r.b.Purge(t.Context(), "q"))
	if report := r.export(); report != (HandoverReport{}) {
		t.Errorf("got %+v", report)
	}
}

func TestPurgedDeliveryHidesNoDiscardedMessage(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Limits.Handover = 1 })
	a, q := r.connect(""), queueNamed("q")
	a.sendVolatile(q, "purged")
	a.subscribe(broker.Spec{Destination: q, Prefetch: 1})
	a.expect("purged")
	r.must(r.b.Purge(t.Context(), "q"))
	a.sendVolatile(q, "discarded")
	report, err := r.b.HandOver(t.Context()) // the consumer stays connected, as it does on an edge
	if err != nil || report != (HandoverReport{Discarded: 1}) {
		t.Errorf("got %+v, %v", report, err)
	}
}

// The check before an unforced transfer cannot see a later prepare, so the report must fail the transfer.
func TestPrepareAfterTheCheckCountsAsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, q := r.connect(""), queueNamed("q")
		a.sendVolatile(q, "m")
		a.subscribe(broker.Spec{Destination: q})
		d, tx := a.expect("m")[0], a.begin(branchName)
		r.must(wait(t, func(done func(error)) { d.Sub.Ack(d, false, tx, done) }))
		if _, complete := r.b.HandoverSize(); !complete {
			t.Fatal("the check refuses the transfer")
		}
		r.must(errorOf(a.prepare(branchName)))
		r.b.BeginHandover(t.Context(), HandoverOptions{Lossless: true})
		if report := r.export(); report.Discarded != 1 {
			t.Errorf("got %+v, want one discarded message", report)
		}
	})
}

func TestHandoverWaitsForABranchWithAVolatileMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, manager, q := r.connect(""), r.connect(""), queueNamed("q")
		a.sendVolatile(q, "m")
		a.subscribe(broker.Spec{Destination: q})
		d, tx := a.expect("m")[0], a.begin(branchName)
		r.must(wait(t, func(done func(error)) { d.Sub.Ack(d, false, tx, done) }))
		r.must(errorOf(a.prepare(branchName)))
		a.c.Close()
		begun := make(chan bool, 1)
		go func() {
			r.b.BeginHandover(t.Context(), HandoverOptions{Lossless: true})
			begun <- true
		}()
		if synctest.Wait(); len(begun) > 0 {
			t.Fatal("the handover does not wait for the branch")
		}
		r.must(manager.rollback(branchName))
		<-begun
		if report := r.export(); report.Messages != 1 || report.Discarded != 0 {
			t.Errorf("got %+v, want one message that is passed on", report)
		}
	})
}

func TestCommitBeyondTheHandoverStaysPrepared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const subscribers = 50
		r := newRig(t, func(c *Config) { c.Limits = Limits{Handover: 1 << 20, InFlight: 1 << 20, Transaction: 1 << 20} })
		a, topic := r.connect(""), topicNamed("t")
		for i, o := 0, r.connectAs(resuming); i < subscribers; i++ {
			o.subscribe(broker.Spec{ID: fmt.Sprint(i), Destination: topic, Pull: true})
		}
		m := volatileMessage(topic, "m")
		m.Body = make([]byte, 100<<10)
		a.send(m, a.begin(branchName))
		r.must(errorOf(a.prepare(branchName)))
		r.b.BeginHandover(t.Context(), HandoverOptions{Lossless: true})
		wantKind(t, wait(t, func(done func(error)) { a.c.CommitBranch(branchName, false, done) }), broker.KindResourceLimit)
		r.export()
		r.failover()
		r.connect("").mustCommit()
		if synctest.Wait(); r.b.VolatileMessages() != subscribers {
			t.Errorf("%d subscribers have the message, want %d", r.b.VolatileMessages(), subscribers)
		}
	})
}
