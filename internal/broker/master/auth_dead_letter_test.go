package master

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// A user cannot forge a dead letter that an operator's retry would send to a forbidden destination.
func TestForgedDeadLetter(t *testing.T) {
	r := newRig(t, withPermissions)
	root, writer := r.login("root"), r.login("w")
	for _, name := range []string{"t.dead", "t.q", "hidden.there"} {
		root.send(persistent(queueNamed(name), "0"), nil)
	}
	for _, to := range []string{"hidden.there", "t.q"} {
		m := persistent(queueNamed("t.dead"), to)
		m.Original, m.Properties = queueNamed(to), []message.Property{{Name: propCause, Value: "forged"}}
		writer.send(m, nil)
	}
	if back, err := r.b.SendBack(t.Context(), "t.dead", Selection{}); back.Done != 1 || err != nil {
		t.Errorf("%+v were sent back, %v; want 1", back, err)
	}
	r.quiet()
	if n := r.depth(queueNamed("hidden.there")); n != 1 {
		t.Errorf("the hidden queue has %d messages, want 1", n)
	}
}

// A BROWSE reply names the destination of its job as its origin. The user may only read that destination.
func TestBrowseReplyForgesNoDeadLetter(t *testing.T) {
	for _, mark := range []string{propCause, propExpiration} {
		simulate(t, mark, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withPermissions(c)
				p := c.Access().Permissions
				p.Entries = append(p.Entries, access.Entry{Kind: access.Queue, Pattern: "hidden.there", Read: []string{"r"}})
			})
			r.login("root").send(scheduledTo(queueNamed("hidden.there"), "x").With(mark, "0"), nil)
			r.must(r.login("rwa").manage(actionBrowse))
			r.wantBodies("t.replies", "x")
			r.retry("t.replies", 0)
		})
	}
}

// A user cannot make a retried message appear to come from a forbidden topic.
func TestForgedTopicOfDeadLetter(t *testing.T) {
	r := newRig(t, withPermissions)
	root := r.login("root")
	root.subscribe(broker.Spec{Destination: queueNamed("t.q")})
	for topic, want := range map[string]message.Destination{"hidden": {}, "t.open": topicNamed("t.open")} {
		m := persistent(queueNamed("t.dead"), topic)
		m.Original, m.Properties = queueNamed("t.q"), []message.Property{{Name: propCause, Value: "forged"}, {Name: propTopic, Value: topic}}
		root.send(m, nil)
		if _, err := r.b.SendBack(t.Context(), "t.dead", Selection{}); err != nil {
			t.Fatal(err)
		}
		if got := root.expect(topic)[0].Original(); got != want {
			t.Errorf("the original destination is %v, want %v", got, want)
		}
	}
}

func TestRetryForgesNoAdvisory(t *testing.T) {
	r := newRig(t, withAdvisoryTopics)
	o := r.login("rwa")
	o.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.Consumer.Topic.hidden")})
	m := persistent(queueNamed("t.dead"), "x").With(propCause, "forged")
	m.Type, m.Original = advisoryType, queueNamed("t.q,topic://ActiveMQ.Advisory.Consumer.Topic.hidden")
	o.send(m, nil)
	r.retry("t.dead", 1)
	if m := o.expect("x")[0].Message; m.Type == advisoryType {
		t.Errorf("got %+v", m)
	}
}

// The sender may write to the origin of the dead letter only until the message is scheduled.
func TestScheduledDeadLetterAfterLossOfWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var now atomic.Pointer[access.Guard]
		var later *access.Guard
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			later, c.Access = c.Access(), now.Load
			wider := append(slices.Clone(later.Permissions.Entries), access.Entry{Kind: access.Queue, Pattern: "hidden.there", Write: []string{"w"}})
			now.Store(&access.Guard{Login: later.Login, Permissions: &access.Permissions{Entries: wider}})
		})
		r.must(r.login("root").c.Create(queueNamed("hidden.there")))
		m := scheduledTo(queueNamed("t.dead"), "x").With(propCause, "forged").With(propPeriod, time.Hour.Milliseconds()).With(propRepeat, int64(1))
		m.Original = queueNamed("hidden.there")
		r.login("wa").send(m, nil)
		time.Sleep(90 * time.Minute)
		r.retry("t.dead", 1)
		now.Store(later)
		r.b.AccessChanged()
		time.Sleep(time.Hour)
		r.wantBodies("t.dead", "x")
		r.retry("t.dead", 0)
	})
}

// Every message in t.q must have a copy in the audit queue or subscription, which its sender cannot use.
func TestForgedDeadLetterSkipsNoCopy(t *testing.T) {
	for _, rule := range []string{"composite", "mirror"} {
		simulate(t, rule, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withPermissions(c)
				if rule == "composite" {
					c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("t.q"), Forward: []policy.Forward{{Destination: queueNamed("hidden.audit")}}}}
					return
				}
				c.Virtual.Mirror = &policy.Mirror{Prefix: "mirror."}
				c.Virtual.Composites = []policy.Composite{{Destination: topicNamed("mirror.t.q"), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("hidden.audit")}}}}
			})
			root, writer := r.login("root"), r.login("w")
			for _, name := range []string{"t.dead", "t.q", "hidden.audit"} {
				r.must(root.c.Create(queueNamed(name)))
			}
			writer.send(persistent(queueNamed("t.q"), "plain"), nil)
			m := persistent(queueNamed("t.dead"), "forged").With(propCause, "forged")
			m.Original = queueNamed("t.q")
			writer.send(m, nil)
			_, err := r.b.SendBack(t.Context(), "t.dead", Selection{})
			r.must(err)
			r.quiet()
			r.wantBodies("t.q", "plain")
			r.wantBodies("hidden.audit", "plain") // routing a real dead letter again would duplicate it here
			r.wantBodies("t.dead", "forged")
		})
	}
}

// A publisher must not reach one durable subscription without the others.
func TestForgedDeadLetterSkipsNoSubscription(t *testing.T) {
	r := newRig(t, withPermissions)
	root := r.connectAs(broker.ConnInfo{User: "root", Password: "pw", ClientID: "app"})
	r.must(root.c.Create(queueNamed("t.dead")))
	root.subscribe(broker.Spec{Destination: topicNamed("t.news"), DurableName: "sub", Pull: true})
	m := persistent(queueNamed("t.dead"), "forged").With(propCause, "x").With(propSubscription, "app:sub")
	m.Original = topicNamed("t.news")
	r.login("w").send(m, nil)
	r.must(errorOf(r.b.Retry(t.Context(), "t.dead")))
	r.wantBodies("t.dead", "forged")
}

// The message has no original destination until an operator moves it.
func TestMovedForgerySkipsNoSubscription(t *testing.T) {
	r := newRig(t, withPermissions)
	root := r.connectAs(broker.ConnInfo{User: "root", Password: "pw", ClientID: "app"})
	r.must(root.c.Create(queueNamed("t.q")))
	root.subscribe(broker.Spec{Destination: topicNamed("t.news"), DurableName: "sub", Pull: true})
	m := persistent(queueNamed("t.q"), "forged").With(propExpiration, int64(0)).With(propSubscription, "app:sub").With(propTopic, "t.news")
	r.login("w").send(m, nil)
	r.must(errorOf(r.b.Move(t.Context(), "t.q", Selection{}, queueNamed("t.dead"))))
	r.must(errorOf(r.b.Retry(t.Context(), "t.dead")))
	r.wantBodies("t.dead", "forged")
}
