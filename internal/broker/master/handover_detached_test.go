package master

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// A Java client that deletes a temporary destination during its reconnect does not create the
// destination again. It only repeats the deletion.
func TestOwnerDeletesDetachedTemporaryDestination(t *testing.T) {
	r := newRig(t, nil)
	a := r.connectAs(resuming)
	replies, events := a.temp(message.TempQueue, "ID:client-1:1"), a.temp(message.TempTopic, "ID:client-1:2")
	a.subscribe(broker.Spec{ID: "s", Destination: events})
	a.sendVolatile(replies, "late reply")
	r.transfer()

	stranger := r.connectAs(broker.ConnInfo{ID: resuming.ID, User: "another"})
	wantKind(t, stranger.c.ForceDeleteTemp(replies), broker.KindInvalidDestination)
	stranger.c.Close()
	b := r.connectAs(resuming)
	if err := b.c.ForceDeleteTemp(replies); err != nil {
		t.Error(err)
	}
	if err := b.c.DeleteTemp(events); err != nil {
		t.Error(err)
	}
	if n := len(r.b.current().registry.allTemps()); n != 0 {
		t.Errorf("%d temporary destinations remain", n)
	}
}

// A drained client that cannot resume its objects leaves nothing behind that collects messages.
func TestDrainDetachesOnlyForClientsThatResume(t *testing.T) {
	r := newRig(t, nil)
	a, service := &client{t: t, closed: make(chan error, 1)}, r.connect("")
	c, err := r.b.current().conns.connect(broker.ConnInfo{Node: "edge"}, nil, a)
	if a.c = c; err != nil {
		t.Fatal(err)
	}
	replies := a.temp(message.TempQueue, "")
	a.subscribe(broker.Spec{Destination: topicNamed("t")})
	a.local().expectReconnect()
	a.c.Close()
	service.sendVolatile(topicNamed("t"), "event")
	r.quiet()
	if n := r.b.VolatileMessages(); n != 0 {
		t.Errorf("%d messages are kept for the client", n)
	}
	wantKind(t, service.trySend(volatileMessage(replies, "reply"), nil), broker.KindInvalidDestination)
}

func TestDetachedSubscriptionKeepsNoLocal(t *testing.T) {
	r := newRig(t, nil)
	spec := broker.Spec{ID: "s", Destination: topicNamed("t"), NoLocal: true}
	r.connectAs(resuming).subscribe(spec)
	r.transfer()
	a := r.connectAs(resuming)
	a.sendVolatile(spec.Destination, "own")
	r.connect("").sendVolatile(spec.Destination, "foreign")
	a.subscribe(spec)
	a.expect("foreign")
	a.nothing(r)
}

func TestDetachedSubscriptionFollowsThePermissions(t *testing.T) {
	for _, revoked := range []string{"t.new", "t.old"} {
		simulate(t, revoked, func(t *testing.T) {
			var now atomic.Pointer[access.Guard]
			r := newRig(t, func(c *Config) { withPermissions(c); now.Store(c.Access()); c.Access = now.Load })
			first := now.Load()
			grant := func(topics ...string) {
				root := []string{"root"}
				p := &access.Permissions{Entries: []access.Entry{{Kind: access.Topic, Pattern: ">", Write: root, Admin: root}}}
				for _, name := range topics {
					p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "x." + name, Read: []string{"r"}})
				}
				now.Store(&access.Guard{Login: first.Login, Permissions: p})
				r.b.AccessChanged()
			}
			all := []string{"t.kept", "t.new", "t.old"}
			grant(all...)
			root, info, spec := r.login("root"), broker.ConnInfo{ID: "ID:c", User: "r", Password: "pw", Resumes: true}, broker.Spec{ID: "s", Destination: topicNamed("x.t.*")}
			root.sendVolatile(topicNamed("x.t.old"), "before the subscription")
			r.connectAs(info).subscribe(spec)
			r.transfer()
			root = r.login("root")
			root.sendVolatile(topicNamed("x.t.old"), "t.old")
			grant(slices.DeleteFunc(all, func(name string) bool { return name == revoked })...)
			root.sendVolatile(topicNamed("x.t.new"), "t.new")
			root.sendVolatile(topicNamed("x.t.kept"), "t.kept")
			back := r.connectAs(info)
			if back.subscribe(spec); revoked == "t.new" {
				back.expect("t.old", "t.kept")
			}
			if synctest.Wait(); len(back.got) > 0 {
				t.Errorf("the client receives %s", bodyOf(<-back.got))
			}
		})
	}
}

func TestListThatBeginsWithAnAdvisoryTopicIsHandedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		spec := broker.Spec{ID: "s", Destination: topicNamed(broker.AdvisoryPrefix + "FULL.Queue.x,t"), Pull: true}
		r.connectAs(resuming).subscribe(spec)
		r.connect("").sendVolatile(topicNamed("t"), "1")
		r.transfer()
		back := r.connectAs(resuming)
		spec.Pull = false
		back.subscribe(spec)
		back.expect("1")
	})
}

func TestDetachedClientKeepsALargeBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Limits.Budget = budget.New(128 << 20) })
		a, m := r.connectAs(resuming), persistent(topicNamed("t"), "m")
		m.Body = make([]byte, 1<<20)
		for i := range 2*r.b.current().cfg.Limits.Handover>>20 + 1 {
			a.subscribe(broker.Spec{ID: fmt.Sprint(i), Destination: m.Destination})
		}
		r.connect("").send(m, nil)
		a.local().expectReconnect()
		a.c.Close()
		advance(2 * detachedCheck)
		b := r.connectAs(resuming)
		if !b.subscribe(broker.Spec{ID: "0", Destination: m.Destination}).carriedOver {
			t.Fatal("the subscription was deleted")
		}
		b.expect(string(m.Body))
	})
}

// Flow control admits one send, whose copies then exceed tempUsage.
func TestDetachedClientIsDeletedAtAnOverrun(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 4000, func(c *Config) {
			c.Limits.Budget, c.Limits.Temp, c.Policies.Default.Policy.PendingLimit = budget.New(128<<20), 4<<20, -1
		})
		a, m := r.connectAs(resuming), persistent(topicNamed("t"), "m")
		m.Body = make([]byte, 1<<20)
		copies := 2*r.b.current().cfg.Limits.Handover>>20 + 1
		for i := range copies {
			a.subscribe(broker.Spec{ID: fmt.Sprint(i), Destination: m.Destination})
		}
		a.local().expectReconnect()
		a.c.Close()
		sender := r.connect("")
		sender.send(persistent(m.Destination, string(m.Body[:5000])), nil) // fills the subscriptions' memory
		sender.send(m, nil)
		advance(3 * detachedCheck)
		if n := r.b.Totals().Count(ledger.NotResumed); n != 2*uint64(copies) {
			t.Errorf("%d messages were discarded, want %d", n, 2*copies)
		}
	})
}
