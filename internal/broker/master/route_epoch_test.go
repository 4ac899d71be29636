package master

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
)

// A message is stored once and in order, whichever entry of the backfill its send overlaps.
func TestPublishingDuringBackfill(t *testing.T) {
	for _, source := range []string{"backlog", "transaction", "branch", "job", "retained", "buffer"} {
		for entry := range 3 {
			simulate(t, fmt.Sprint(source, " ", entry), func(t *testing.T) {
				r := newRig(t, withPolicy(func(p *policy.Policy) {
					if source == "buffer" {
						p.Recovery = policy.RecoverCount
					}
				}))
				a, b, topic := r.connect("a"), r.connect("b"), topicNamed("t")
				spec := broker.Spec{Destination: topic, DurableName: "d", Retroactive: true, Backfill: true}
				if source != "retained" && source != "buffer" {
					b.subscribe(broker.Spec{Destination: topic, DurableName: "old"}).Close(nil)
				}
				send := func(body string) {
					m := persistent(topic, body).With(broker.PropRetain, source == "retained")
					if source != "transaction" {
						b.send(m, nil)
						return
					}
					tx, _ := b.c.Begin()
					b.send(m, tx)
					if err := wait(t, tx.Commit); err != nil {
						t.Error(err)
					}
				}
				if send("1"); source == "job" {
					b.send(delayed(topic, "2", 1), nil)
				} else if source == "branch" {
					b.send(persistent(topic, "2"), b.begin(branchName))
					r.must(errorOf(b.prepare(branchName)))
				}
				resume := r.pauseAt(entry)
				go a.subscribe(spec)
				synctest.Wait()
				switch source {
				case "job":
					time.Sleep(time.Millisecond) // simulated time
				case "branch":
					go b.mustCommit()
				default:
					go send("2")
				}
				synctest.Wait()
				resume()
				synctest.Wait()
				send("3")
				r.failover()
				a = r.connect("a")
				a.subscribe(spec)
				got := strings.ReplaceAll(strings.Join(a.settledBodies(), " "), "!", "")
				if replaced := source == "retained" && entry == 0; got != "1 2 3" && (!replaced || got != "2 3") {
					t.Errorf("got %q, want 1 2 3", got)
				}
			})
		}
	}
}

// The same holds for the dead letters that a topic receives.
func TestDeadLettersDuringBackfill(t *testing.T) {
	for entry := range 3 {
		simulate(t, fmt.Sprint(entry), func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *policy.Policy) {
				p.DeadLetter.Kind, p.DeadLetter.QueuePrefix, p.DeadLetter.TopicForQueues = policy.DeadLetterIndividual, "dead.", true
			}))
			a, b, topic := r.connect("a"), r.connect("b"), topicNamed("dead.q")
			b.subscribe(broker.Spec{Destination: topic, DurableName: "old"}).Close(nil)
			b.sends(queueNamed("q"), 1, 4)
			b.subscribe(broker.Spec{Destination: queueNamed("q")})
			failing := b.expect("1", "2", "3", "4")
			rejectDelivery(t, failing[0])
			spec := broker.Spec{Destination: topic, DurableName: "d", Retroactive: true, Backfill: true}
			resume := r.pauseAt(entry)
			go a.subscribe(spec)
			for _, d := range failing[1:3] {
				synctest.Wait()
				reject(d, nil)
			}
			synctest.Wait()
			resume()
			synctest.Wait()
			rejectDelivery(t, failing[3])
			synctest.Wait()
			r.failover()
			a = r.connect("a")
			a.subscribe(spec)
			a.wantSettled("1 2 3 4")
		})
	}
}

func TestMoveDuringBackfill(t *testing.T) {
	for entry := range 3 {
		simulate(t, fmt.Sprint(entry), func(t *testing.T) {
			r := newRig(t, nil)
			a, b, topic := r.connect("a"), r.connect("b"), topicNamed("t")
			b.subscribe(broker.Spec{Destination: topic, DurableName: "old"}).Close(nil)
			b.sends(queueNamed("q"), 1, 2)
			spec := broker.Spec{Destination: topic, DurableName: "d", Retroactive: true, Backfill: true}
			resume := r.pauseAt(entry)
			go a.subscribe(spec)
			synctest.Wait()
			go func() {
				if c, err := r.b.Move(t.Context(), "q", Selection{}, topic); err != nil || c.Done != 2 {
					t.Errorf("moved %d messages: %v", c.Done, err)
				}
			}()
			synctest.Wait()
			resume()
			synctest.Wait()
			r.failover()
			a = r.connect("a")
			a.subscribe(spec)
			a.wantSettled("1 2")
		})
	}
}

// A session's new subscription finds a retained message whose route it has missed.
func TestSessionSubscribesDuringARetainedSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, topic := newRig(t, nil), topicNamed("t")
		a, device := r.connect(""), r.connect("device")
		a.sendRetained("t", "old", 0)
		resume := r.log.pause()
		go func() {
			create := session.Change{Targets: []session.Target{{Action: session.Create, From: topic, Durable: "AT_LEAST_ONCE:t"}}}
			r.must(wait(t, func(done func(error)) { device.c.ChangeSession(create, func(_ []error, err error) { done(err) }) }))
			device.subscribe(broker.Spec{Destination: topic, DurableName: "AT_LEAST_ONCE:t"})
			for m, err := range device.c.Retained(topic) {
				if err != nil || string(m.Message.Body) != "new" {
					t.Errorf("the retained message is not the new one: %v", err)
				}
			}
		}()
		synctest.Wait()
		go a.sendRetained("t", "new", 0)
		r.log.step()
		resume()
		synctest.Wait()
	})
}

// pauseAt lets n proposals pass, and blocks the proposer of the next one.
func (r *rig) pauseAt(n int) (resume func()) {
	ch := make(chan struct{})
	synctest.Wait()
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	r.log.skip, r.log.onPropose = n, func() { <-ch }
	return func() { close(ch) }
}

// A slow backfill holds only the sends to its own topics, and only for a limited time.
func TestHoldOfBackfillIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, b := r.connect("a"), r.connect("b")
		resume, refused := r.pauseAt(1), make(chan error)
		go func() {
			_, err := a.c.Subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true})
			refused <- err
		}()
		synctest.Wait()
		start := time.Now()
		for _, c := range []struct {
			topic string
			want  time.Duration
		}{{"other", 0}, {"t", backfillHold}} {
			if b.send(persistent(topicNamed(c.topic), "1"), nil); time.Since(start) != c.want {
				t.Errorf("the send to %s took %v, want %v", c.topic, time.Since(start), c.want)
			}
		}
		resume()
		wantKind(t, <-refused, broker.KindResourceLimit)
	})
}

// The backfill does not wait for a send that flow control blocks, and the subscription receives its message.
func TestBackfillPassesBlockedSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, b, admission := r.connect("a"), r.connect("b"), &r.b.current().admission
		admission.take(admission.limit)
		go b.send(persistent(topicNamed("t"), "1"), nil)
		synctest.Wait()
		a.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d", Retroactive: true})
		admission.release(admission.limit)
		a.wantSettled("1")
	})
}

// A hold does not wait for a send that needs the reservation of a held send.
func TestHoldPassesSendWithoutReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPolicy(func(p *policy.Policy) { p.QueueMessages = 1 })(c)
			c.Virtual.Composites = []policy.Composite{{Destination: topicNamed("t"), Forward: []policy.Forward{{Destination: queueNamed("q")}}}}
		})
		reg, sent := &r.b.current().registry, make(chan error)
		released, release := context.WithCancel(t.Context())
		reg.beginEpoch(&routeEpoch{holds: []sendHold{{"t", released}}})
		go func() { sent <- r.connect("").trySend(persistent(topicNamed("t"), "1"), nil) }()
		synctest.Wait()

		box, one := reg.queues["q"], volume{messages: 1}
		box.intake.reserved.add(one) // a send of the next epoch takes the space while the first one routes again
		earlier, start := reg.beginEpoch(new(routeEpoch)), time.Now()
		time.AfterFunc(backfillHold, reservation{box: one}.release)
		release()
		if earlier.senders.Wait(); time.Since(start) > 0 {
			t.Errorf("the hold waited for %v", time.Since(start))
		}
		if err := await(t, sent); err != nil {
			t.Error(err)
		}
	})
}
