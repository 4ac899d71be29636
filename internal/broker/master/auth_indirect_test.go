package master

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/schedule"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// loginAgain is login without a client id, for a user who may already be connected.
func (r *rig) loginAgain(user string) *client {
	r.t.Helper()
	o := &client{t: r.t, got: make(chan *broker.Delivery, 100), closed: make(chan error, 1)}
	c, err := r.b.Connect(broker.ConnInfo{User: user, Password: "pw"}, o)
	if err != nil {
		r.t.Fatal(err)
	}
	o.c = c
	return o
}

// scheduledTo returns a message with a delay of one hour.
func scheduledTo(d message.Destination, body string) *message.Message {
	m := persistent(d, body)
	m.Properties = []message.Property{{Name: propDelay, Value: int64(3600_000)}}
	return m
}

// manage sends a message to the management destination of scheduled messages.
func (o *client) manage(action string, props ...message.Property) error {
	return o.trySend(&message.Message{Destination: topicNamed(broker.JobDestination), ReplyTo: queueNamed("t.replies"),
		Properties: append(props, message.Property{Name: propAction, Value: action})}, nil)
}

// Users may browse and remove their own scheduled messages. Browsing the scheduled messages of
// other users requires the read permission, and removing them requires the admin permission.
func TestJobsOfOtherUsers(t *testing.T) {
	r := newRig(t, withPermissions)
	root, writer, reader, admin := r.login("root"), r.login("w"), r.login("rw"), r.login("wa")
	root.send(persistent(queueNamed("t.replies"), "0"), nil)
	root.send(persistent(queueNamed("t.q"), "0"), nil)
	root.send(persistent(queueNamed("hidden.there"), "0"), nil)
	root.send(scheduledTo(queueNamed("hidden.there"), "secret"), nil)
	root.send(scheduledTo(queueNamed("t.q"), "open"), nil)
	writer.send(scheduledTo(queueNamed("t.q"), "own"), nil)
	replies := r.login("r")
	replies.subscribe(broker.Spec{Destination: queueNamed("t.replies"), Prefetch: 100})
	replies.expect("0")

	for _, c := range []struct {
		o    *client
		want []string
	}{{writer, []string{"own"}}, {reader, []string{"open", "own"}}, {root, []string{"secret", "open", "own"}}} {
		if err := c.o.manage(actionBrowse); err != nil {
			t.Fatal(err)
		}
		for _, d := range replies.expect(c.want...) {
			if _, reported := d.Message.Property(propOwner); reported {
				t.Errorf("%s reveals the name of its sender", bodyOf(d))
			}
		}
		replies.nothing(r)
	}

	jobs, err := r.b.Jobs(store.JobPos{}, 10)
	if err != nil || len(jobs) != 3 {
		t.Fatalf("jobs: %v, %v", jobs, err)
	}
	err = writer.manage(actionRemove, message.Property{Name: propJob, Value: jobs[1].ID})
	if broker.KindOf(err) != broker.KindSecurity || !strings.Contains(err.Error(), "not authorized to remove: queue://t.q") {
		t.Errorf("removal of another user's message: got %v, want a refusal", err)
	}
	for _, c := range []struct {
		o    *client
		left int
	}{{writer, 2}, {admin, 1}, {root, 0}} {
		if err := c.o.manage(actionRemoveAll); err != nil {
			t.Fatal(err)
		}
		if jobs, err := r.b.Jobs(store.JobPos{}, 10); err != nil || len(jobs) != c.left {
			t.Errorf("%s leaves %d, %v; want %d", c.o.c.Info().User, len(jobs), err, c.left)
		}
	}
}

// The broker overwrites the owner property that a sender has set.
func TestOwnerOfJobIsNotForged(t *testing.T) {
	r := newRig(t, withPermissions)
	root, writer := r.login("root"), r.login("w")
	root.send(persistent(queueNamed("t.q"), "0"), nil)
	m := scheduledTo(queueNamed("t.q"), "x")
	m.Properties = append(m.Properties, message.Property{Name: propOwner, Value: "rw"})
	writer.send(m, nil)
	jobs, err := r.b.Jobs(store.JobPos{}, 10)
	if err != nil || len(jobs) != 1 {
		t.Fatalf("jobs: %v, %v", jobs, err)
	}
	if v, _ := jobs[0].Message.Property(propOwner); v != "w" {
		t.Errorf("the owner is %v, want w", v)
	}
}

// Creating a queue needs no permission for its mirror topic. Subscribing to the mirror needs its
// own read permission.
func TestMirrorIsCreatedByTheBroker(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		c.Virtual.Mirror = &policy.Mirror{Prefix: "mirror."}
	})
	r.login("wa").send(persistent(queueNamed("t.new"), "1"), nil)
	if _, err := r.login("rwa").c.Subscribe(broker.Spec{Destination: topicNamed("mirror.t.new")}); broker.KindOf(err) != broker.KindSecurity {
		t.Errorf("a reader of the queue was not refused on the mirror: %v", err)
	}
}

// An XA branch can be ended by the user who began it, on any connection, or by a user with the
// permissions for all its operations. Other users cannot list the branch, even after a failover.
func TestBranchesOfOtherUsers(t *testing.T) {
	for _, failover := range []bool{false, true} {
		r := newRig(t, withPermissions)
		root := r.login("root")
		for _, name := range []string{"t.q", "t.p"} {
			root.send(persistent(queueNamed(name), "0"), nil)
		}
		o := r.login("rw")
		s := o.subscribe(broker.Spec{Destination: queueNamed("t.q"), Prefetch: 1})
		tx := o.begin(branchName)
		if _, err := r.loginAgain("rw").c.Branch(branchName, false); err != nil {
			t.Errorf("the same user cannot join on another connection: %v", err)
		}
		d := o.expect("0")[0]
		if err := wait(t, func(done func(error)) { s.Ack(d, false, tx, done) }); err != nil {
			t.Fatal(err)
		}
		o.send(persistent(queueNamed("t.p"), "1"), tx)
		if _, err := o.prepare(branchName); err != nil {
			t.Fatal(err)
		}
		if failover {
			r.failover()
		}
		for _, user := range []string{"r", "w", "a"} {
			other := r.loginAgain(user)
			if n := len(other.c.Branches()); n != 0 {
				t.Errorf("%s sees %d branches", user, n)
			}
			for label, err := range map[string]error{"commit": other.commit(branchName, false), "rollback": other.rollback(branchName)} {
				if broker.KindOf(err) != broker.KindSecurity {
					t.Errorf("%s by %s: got %v, want it refused", label, user, err)
				}
			}
		}
		again := r.loginAgain("rw")
		if n := len(again.c.Branches()); n != 1 {
			t.Errorf("its user sees %d branches", n)
		}
		if err := again.commit(branchName, false); err != nil {
			t.Errorf("its user may not commit it: %v", err)
		}
	}
}

// An advisory shows the content of a message only to users who may read its destination.
func TestAdvisoriesHideUnreadableContent(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		p := policy.Default()
		p.Advise.Delivery, p.Advise.IncludeBody = true, true
		c.Policies.Default = &policy.Entry{Policy: p}
		g := *c.Access()
		g.Permissions = &access.Permissions{Entries: append(slices.Clone(g.Permissions.Entries),
			access.Entry{Kind: access.Topic, Pattern: "ActiveMQ.Advisory.>", Read: []string{"*"}, Write: []string{"*"}})}
		c.Access = func() *access.Guard { return &g }
	})
	root, reader := r.login("root"), r.login("r")
	spec := broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.MessageDelivered.>"), Prefetch: 10}
	root.subscribe(spec)
	reader.subscribe(spec)
	for _, name := range []string{"hidden.there", "t.q"} {
		m := persistent(queueNamed(name), "secret")
		m.Properties = []message.Property{{Name: "price", Value: int32(7)}}
		root.send(m, nil)
	}
	root.expect("secret", "secret")
	for range 2 { // in any order
		d := await(t, reader.got)
		about, want := d.Message.Attached.(*broker.Advisory).Message, "secret"
		if about.Destination.Name == "hidden.there" {
			want = ""
		}
		_, reported := about.Property("price")
		if bodyOf(d) != want || string(about.Body) != want || reported != (want != "") || about.ID != "ID:secret" {
			t.Errorf("got %q about %+v, want %q", bodyOf(d), about, want)
		}
	}

	root.c.Close()
	bridge := r.login("root")
	spec.Via = "[far]" // the readers at that broker are unknown
	bridge.subscribe(spec)
	bridge.send(persistent(queueNamed("t.q"), "secret"), nil)
	if d := await(t, bridge.got); bodyOf(d) != "" || len(d.Message.Attached.(*broker.Advisory).Message.Body) > 0 {
		t.Errorf("a bridge gets the content %q", bodyOf(d))
	}

	reader.c.Close()
	for subject, jmsType := range map[string]string{"NoConsumer": "", "Expired": advisoryType} { // from ActiveMQ, or a broker without logins
		to, reader := topicNamed("ActiveMQ.Advisory."+subject+".Queue.hidden.there"), r.login("r")
		reader.subscribe(broker.Spec{Destination: to, Prefetch: 1})
		m := &message.Message{ID: "ID:" + subject, Destination: to, Type: jmsType, Body: []byte("secret")}
		bridge.send(m.With("price", int32(7)).With(message.BrokerPath, "[far]"), nil)
		d := await(t, reader.got)
		if _, kept := d.Message.Property("price"); bodyOf(d) != "" || kept != (jmsType != "") || d.Message.ID != m.ID || local(d.Message, nil) {
			t.Errorf("another broker's advisory arrives as %+v", d.Message)
		}
		reader.c.Close()
	}
}

// A user cannot take over the connection of another user, by connection id or by client id.
func TestTakeoverNeedsTheSameUser(t *testing.T) {
	r := newRig(t, withPermissions)
	victim := &client{t: t, got: make(chan *broker.Delivery, 1), closed: make(chan error, 1)}
	if _, err := r.b.Connect(broker.ConnInfo{ID: "c", ClientID: "c", User: "r", Password: "pw"}, victim); err != nil {
		t.Fatal(err)
	}
	for _, info := range []broker.ConnInfo{{ID: "c", ClientID: "c", User: "w"}, {ClientID: "c", User: "w", Steal: true}} {
		info.Password = "pw"
		if _, err := r.b.Connect(info, &client{}); broker.KindOf(err) != broker.KindInvalidClientID {
			t.Errorf("%+v: got %v, want it refused", info, err)
		}
	}
	if len(victim.closed) > 0 {
		t.Error("the first connection was closed")
	}
	if _, err := r.b.Connect(broker.ConnInfo{ClientID: "c", User: "r", Password: "pw", Steal: true}, &client{got: make(chan *broker.Delivery, 1), closed: make(chan error, 1)}); err != nil {
		t.Errorf("the same user cannot reconnect: %v", err)
	}
}

// A stored scheduled message can lack the record or even the name of its sender. The broker
// checks the permissions of that user name, and delivers a message without a name unchecked.
func TestJobWithoutUserRecord(t *testing.T) {
	for _, ldap := range []bool{false, true} {
		r := newRig(t, withPermissions)
		r.must(r.b.Create(t.Context(), queueNamed("t.q")))
		if ldap {
			withLDAPUsers(t, &r.cfg, map[string]string{"w": "w", "r": "r"})
		}
		plan, err := schedule.New(schedule.Request{Delay: 1})
		r.must(err)
		var b store.Batch
		for _, owner := range []string{"w", "", "r", "removed"} {
			m := persistent(queueNamed("t.q"), "by "+owner)
			if owner != "" {
				m = m.With(propOwner, owner)
			}
			(&outgoing{msg: m, scheduled: &scheduledSend{plan: plan}}).schedule(r.b.current(), &b)
		}
		_, err = r.b.current().proposeAndWait(t.Context(), "schedule", &b, nil)
		r.must(err)
		r.failover()
		r.until("all jobs have fired", func() bool { return r.b.Usage().Jobs == 0 })
		r.wantBodies("t.q", "by w", "by ")
		r.wantBodies("ActiveMQ.DLQ", "by r", "by removed")
	}
}

// After a failover, the topic of a scheduled message may not exist on the new master. The message
// is still delivered, even if its sender may not create topics.
func TestScheduledTopicAfterFailover(t *testing.T) {
	r := newRig(t, withPermissions)
	news := topicNamed("t.news")
	r.login("root").send(persistent(news, "0"), nil)
	r.login("w").send(scheduledTo(news, "x"), nil)
	r.failover()
	reader := r.login("root")
	reader.subscribe(broker.Spec{Destination: topicNamed("t.>"), Prefetch: 1})
	jobs, err := r.b.Jobs(store.JobPos{}, 1)
	if err == nil {
		err = r.b.Reschedule(t.Context(), jobs[0].ID, time.Now())
	}
	if err != nil {
		t.Fatal(err)
	}
	reader.expect("x")
}

// A prepared branch is protected from other users even if it only publishes to non-durable
// subscribers.
func TestInMemoryBranchOfAnotherUser(t *testing.T) {
	r := newRig(t, withPermissions)
	o := r.login("wa")
	o.send(&message.Message{Destination: topicNamed("t.news"), Persistent: true}, o.begin(branchName))
	if _, err := o.prepare(branchName); err != nil {
		t.Fatal(err)
	}
	other := r.loginAgain("r")
	if n := len(other.c.Branches()); n != 0 {
		t.Errorf("another user sees %d branches", n)
	}
	wantKind(t, other.rollback(branchName), broker.KindSecurity)
	wantKind(t, other.commit(branchName, false), broker.KindSecurity)
	if err := r.loginAgain("w").commit(branchName, false); err != nil {
		t.Errorf("a user who may write to the topic cannot commit: %v", err)
	}
}

func TestJobFromBeforeTheLogins(t *testing.T) {
	for claimed, to := range map[string]string{"w": "t.q", "r": "ActiveMQ.DLQ", "stranger": "ActiveMQ.DLQ"} {
		r := newRig(t, func(*Config) {})
		r.login(claimed).send(scheduledTo(queueNamed("t.q"), "x").With(propOwner, []byte(byOperator)), nil)
		withPermissions(&r.cfg)
		r.failover()
		r.fireFirstJob()
		r.untilDepth(to, func(n uint64) bool { return n == 1 })
	}
}

func TestJobOfAConsoleUser(t *testing.T) {
	for record, to := range map[string]string{"": "q", "operator": "q", "removed": "ActiveMQ.DLQ"} {
		r := newRig(t, func(c *Config) { c.OperatorMaySend = func(record string) bool { return record == "operator" } })
		if _, err := r.b.Post(WithOperator(t.Context(), record), scheduledTo(queueNamed("q"), "x")); err != nil {
			t.Fatal(err)
		}
		r.fireFirstJob()
		r.untilDepth(to, func(n uint64) bool { return n == 1 })
	}
}

func (r *rig) fireFirstJob() {
	r.t.Helper()
	jobs, err := r.b.Jobs(store.JobPos{}, 1)
	if err == nil {
		err = r.b.Reschedule(r.t.Context(), jobs[0].ID, time.Now())
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// A wildcard browser must stop when its user loses read on a queue that it matches.
func TestWildcardBrowserAfterReload(t *testing.T) {
	for name, browser := range map[string]bool{"consumer": false, "browser": true} {
		simulate(t, name, func(t *testing.T) {
			var now atomic.Pointer[access.Guard]
			set := func(c *access.Guard, patterns ...string) {
				g := *c
				g.Permissions = &access.Permissions{Entries: []access.Entry{{Kind: access.Queue, Pattern: ">", Read: []string{"root"}, Write: []string{"root"}, Admin: []string{"root"}}}}
				for _, p := range patterns {
					g.Permissions.Entries = append(g.Permissions.Entries, access.Entry{Kind: access.Queue, Pattern: p, Read: []string{"r"}})
				}
				now.Store(&g)
			}
			r := newRig(t, func(c *Config) { withPermissions(c); set(c.Access(), "t.*", "t.b.secret"); c.Access = now.Load })
			root, reader := r.login("root"), r.login("r")
			root.send(persistent(queueNamed("t.a"), "a1"), nil)
			root.send(persistent(queueNamed("t.b.secret"), "old secret"), nil)
			reader.subscribe(broker.Spec{Destination: queueNamed("t.>"), Browser: browser, Prefetch: 1})
			synctest.Wait()
			set(now.Load(), "t.*")
			r.b.AccessChanged()
			wantKind(t, await(t, reader.closed), broker.KindSecurity)
		})
	}
}

// A reload that changes nothing must not disconnect a wildcard browser that has matched no queue.
func TestEmptyWildcardBrowserAfterReload(t *testing.T) {
	simulate(t, "browser", func(t *testing.T) {
		var now atomic.Pointer[access.Guard]
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			entry := access.Entry{Kind: access.Queue, Pattern: "t.*", Read: []string{"r"}}
			now.Store(&access.Guard{Login: c.Access().Login, Permissions: &access.Permissions{Entries: []access.Entry{entry}}})
			c.Access = now.Load
		})
		reader := r.login("r")
		reader.subscribe(broker.Spec{Destination: queueNamed("t.>"), Browser: true})
		now.Store(new(*now.Load()))
		r.b.AccessChanged()
		r.must(reader.local().usable("browse"))
	})
}

// A delayed will from a master without logins must be checked by a master that has them.
func TestWillFromBeforeTheLogins(t *testing.T) {
	simulate(t, "will", func(t *testing.T) {
		r := newRig(t, nil)
		c := r.connectAs(broker.ConnInfo{ClientID: "device", User: "r"})
		m := persistent(topicNamed("secret"), "will")
		m.ID = "ID:will"
		r.must(c.c.SetWill(&broker.Will{Message: m, Delay: time.Minute}, false))
		c.c.Close()
		synctest.Wait()
		r.export()
		withPermissions(&r.cfg)
		g := r.cfg.Access()
		g.Permissions.Entries = append(g.Permissions.Entries, access.Entry{Kind: access.Topic, Pattern: "secret", Read: []string{"root"}, Write: []string{"root"}, Admin: []string{"root"}})
		r.failover()
		root := r.login("root")
		root.subscribe(broker.Spec{Destination: topicNamed("secret"), Prefetch: 10})
		wantKind(t, r.login("r").trySend(persistent(topicNamed("secret"), "direct"), nil), broker.KindSecurity)
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if len(root.got) > 0 {
			t.Errorf("the will %q was published to a topic to which its client may not write", bodyOf(<-root.got))
		}
	})
}

// A transfer must keep the messages that a subscriber may receive.
func TestTransferKeepsWildcardSends(t *testing.T) {
	for _, to := range []string{"n.a", "n.*", "n.>", "*.a", ">", "n.a,n.b"} {
		simulate(t, to, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withPermissions(c)
				p, root := c.Access().Permissions, []string{"root"}
				p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: ">", Read: root, Write: root, Admin: root},
					access.Entry{Kind: access.Topic, Pattern: "n.a", Read: []string{"r"}})
			})
			info, spec := broker.ConnInfo{ID: "ID:c", User: "r", Password: "pw", Resumes: true}, broker.Spec{ID: "s", Destination: topicNamed("n.a")}
			r.must(r.b.Create(t.Context(), spec.Destination))
			a := r.connectAs(info)
			a.subscribe(spec)
			r.login("root").send(persistent(message.Destination{Kind: message.Topic, Name: to}, "event"), nil)
			a.expect("event")
			r.transfer()
			b := r.connectAs(info)
			b.subscribe(spec)
			b.expect("event")
		})
	}
}

// A master with logins checks the backlog that a master without them hands over.
func TestBacklogFromBeforeTheLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		info, spec := broker.ConnInfo{ID: "ID:c", User: "r", Password: "pw", Resumes: true}, broker.Spec{ID: "s", Destination: topicNamed("n.>")}
		a := r.connectAs(info)
		a.subscribe(spec)
		a.send(persistent(topicNamed("n.a"), "open"), nil)
		a.send(persistent(topicNamed("n.b.secret"), "secret"), nil)
		r.export()
		withPermissions(&r.cfg)
		p := r.cfg.Access().Permissions
		p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "n.*", Read: []string{"r"}})
		r.failover()
		b := r.connectAs(info)
		b.subscribe(spec)
		b.expect("open")
		b.nothing(r)
	})
}

func TestClientIDOfSharedSubscriptionsIsReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		for _, lasts := range []bool{false, true} {
			wantKind(t, r.connect(broker.SharedBy("g", lasts)).trySubscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"}), broker.KindInvalidClientID)
		}
	})
}

// A branch loses its first send. No other user can make the broker forget that.
func TestRollbackOnlyMarkBelongsToItsUser(t *testing.T) {
	for name, interfere := range map[string]func(*client){
		"rollback": func(eve *client) { _ = eve.rollback(branchName) },
		"many branches": func(eve *client) {
			for i := range broker.MaxRollbackOnly {
				eve.begin(store.Xid{Format: 1, Global: fmt.Sprint(i)})
			}
			eve.c.Close()
		},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withPermissions)
			r.login("root").send(persistent(queueNamed("t.q"), "0"), nil)
			first := r.loginAgain("w")
			first.send(persistent(queueNamed("t.q"), "1"), first.begin(branchName))
			first.c.Close()
			interfere(r.loginAgain("r"))
			r.quiet()
			if _, err := r.loginAgain("w").c.Branch(branchName, false); err == nil {
				t.Error("the branch continues without its first send")
			}
		})
	}
}

// A will from before the broker had logins schedules its message under the name that its client gave.
func TestWillSchedulesAsItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, topic := newRig(t, nil), topicNamed("t.t")
		c := r.connectAs(broker.ConnInfo{ClientID: "device", User: "r"})
		r.must(c.c.SetWill(&broker.Will{Message: scheduledTo(topic, "x")}, false))
		c.c.Close()
		synctest.Wait()
		withPermissions(&r.cfg)
		r.failover()
		r.fireFirstJob()
		time.Sleep(time.Minute)
		r.wantBodies("ActiveMQ.DLQ", "x")
	})
}

func withAdvisoryTopics(c *Config) {
	withPermissions(c)
	g, all := *c.Access(), []string{"*"}
	g.Permissions = &access.Permissions{Entries: append(slices.Clone(g.Permissions.Entries), access.Entry{Kind: access.Topic, Pattern: "ActiveMQ.Advisory.>", Read: all, Write: all})}
	c.Access = func() *access.Guard { return &g }
	c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Advise.Delivery, p.Advise.IncludeBody = true, true })}
}

func TestTemporaryQueueOfAnotherUserIsPrivate(t *testing.T) {
	r := newRig(t, withAdvisoryTopics)
	root, other := r.login("root"), r.login("a")
	temp := root.temp(message.TempQueue, "")
	other.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.MessageDelivered.>")})
	root.send(persistent(temp, "secret"), nil)
	other.expect("")
	root.send(scheduledTo(temp, "secret"), nil)
	r.must(other.manage(actionRemoveAll))
	if n := r.b.Usage().Jobs; n != 1 {
		t.Errorf("%d jobs remain", n)
	}
}

// ActiveMQ's bridge ends at an advisory without its data structure, which only this broker's own advisories have.
func TestBridgeGetsOnlyTheAdvisoriesOfThisBroker(t *testing.T) {
	r := newRig(t, nil)
	bridge, o := r.connectAs(broker.ConnInfo{ID: "bridge", Via: "[far]"}), r.connect("")
	bridge.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.Consumer.>")})
	m := volatileMessage(topicNamed("ActiveMQ.Advisory.Consumer.Queue.remote"), "")
	m.Type = advisoryType
	o.send(m, nil)
	o.send(m.With(message.BrokerPath, "[other]"), nil)
	o.subscribe(broker.Spec{Destination: queueNamed("local")})
	if got := await(t, bridge.got).Message.Destination.Name; got != "ActiveMQ.Advisory.Consumer.Queue.local" {
		t.Errorf("the bridge gets a message of %s", got)
	}
}

func TestBrowseReplyIsNoAdvisory(t *testing.T) {
	r := newRig(t, withAdvisoryTopics)
	o, to := r.login("a"), topicNamed("ActiveMQ.Advisory.Consumer.Queue.hidden")
	o.subscribe(broker.Spec{Destination: to})
	o.send(scheduledTo(o.temp(message.TempQueue, ""), "x").With("event", "ConsumerAdded"), nil)
	o.send((&message.Message{Destination: topicNamed(broker.JobDestination), ReplyTo: to}).With(propAction, actionBrowse), nil)
	if m := o.expect("x")[0].Message; m.Type == advisoryType {
		t.Errorf("got %+v", m)
	}
}

// loginModules builds the first entry of a login.config whose properties files are u and g.
func loginModules(t *testing.T, entry, users string) access.Modules {
	realms, err := access.ParseRealms([]byte(entry))
	if err != nil {
		t.Fatal(err)
	}
	chain, _, err := realms[0].Build(access.Reading{
		Expand:  func(text string) (string, error) { return text, nil },
		Decrypt: func(_, value string) (string, error) { return value, nil },
		Read:    func(path string) ([]byte, error) { return []byte(map[string]string{"u": users}[path]), nil },
		Trust:   func(*tls.Config) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return chain
}

func TestRemovedUserDoesNotContinueAsAGuest(t *testing.T) {
	const entry = `a { org.apache.activemq.jaas.PropertiesLoginModule optional org.apache.activemq.jaas.properties.user="u" org.apache.activemq.jaas.properties.group="g";
		org.apache.activemq.jaas.GuestLoginModule optional; };`
	var now atomic.Pointer[access.Guard]
	now.Store(&access.Guard{Login: loginModules(t, entry, "ann=pw\n")})
	r := newRig(t, func(c *Config) { c.Access = now.Load })
	ann := r.login("ann")
	now.Store(&access.Guard{Login: loginModules(t, entry, "bob=pw\n")})
	r.b.AccessChanged()
	wantKind(t, await(t, ann.closed), broker.KindSecurity)
}

// The connection that has acknowledged the message is not the one that commits.
func TestJoinedBranchAfterLossOfRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, revoke := rigWithRevocation(t, func(*Config) {})
		q, first, joined := queueNamed("t.q"), r.loginAgain("r"), r.loginAgain("r")
		r.login("root").send(persistent(q, "1"), nil)
		first.begin(branchName)
		s, tx := joined.subscribe(broker.Spec{Destination: q}), joined.begin(branchName)
		r.must(wait(t, func(done func(error)) { s.Ack(joined.expect("1")[0], false, tx, done) }))
		r.must(wait(t, s.Close))
		revoke()
		synctest.Wait()
		if err := first.commit(branchName, true); err == nil || r.depth(q) != 1 {
			t.Errorf("the commit returned %v, and the queue has %d messages", err, r.depth(q))
		}
	})
}

func TestBridgeOfAGuestOccupiesNoClientID(t *testing.T) {
	const entry = `a { org.apache.activemq.jaas.PropertiesLoginModule sufficient org.apache.activemq.jaas.properties.user="u" org.apache.activemq.jaas.properties.group="g";
		org.apache.activemq.jaas.GuestLoginModule sufficient; };`
	g := &access.Guard{Login: loginModules(t, entry, "ann=pw\n")}
	r := newRig(t, func(c *Config) { c.Access = func() *access.Guard { return g } })
	r.connectAs(broker.ConnInfo{ClientID: "ann", Via: "[x]"})
	r.login("ann")
}

// A subscription that stands for other consumers keeps bridges from serving them, so reading the topic is not enough.
func TestReaderStandsForNoOtherConsumer(t *testing.T) {
	r := newRig(t, withPermissions)
	for _, c := range []struct{ user, want string }{{"root", "other"}, {"r", ""}} {
		if s := r.login(c.user).subscribe(broker.Spec{Destination: topicNamed("t.t"), Remotes: "other"}); s.spec.Remotes != c.want {
			t.Errorf("the subscription of %s stands for %q, want %q", c.user, s.spec.Remotes, c.want)
		}
	}
}

func TestConsumerQueueWithWildcardsNeedsAdminOnAllMatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(cfg *Config) {
			withPermissions(cfg)
			cfg.Virtual.Topics = []policy.VirtualTopic{{Name: "VirtualTopic.>", Prefix: "Consumer.*."}}
			cfg.Access().Permissions.Entries = []access.Entry{
				{Kind: access.Queue, Pattern: "Consumer.A.>", Read: []string{"r"}},
				{Kind: access.Queue, Pattern: "Consumer.A.VirtualTopic.Public", Admin: []string{"r"}},
			}
		})
		reader, spec := r.login("r"), broker.Spec{Destination: queueNamed("Consumer.A.VirtualTopic.*"), Prefetch: 10}
		wantKind(t, errorOf(reader.c.Subscribe(spec)), broker.KindSecurity)

		wantKind(t, r.b.Create(t.Context(), queueNamed("other.*")), broker.KindInvalidDestination)
		wantKind(t, r.b.Create(t.Context(), queueNamed("Consumer.A.VirtualTopic.>.>")), broker.KindInvalidDestination)
		r.must(r.b.Create(t.Context(), spec.Destination))
		reader.subscribe(spec)
	})
}

func TestMovedMessageNamesNoSender(t *testing.T) {
	r := newRig(t, func(c *Config) { c.UserIDs = true })
	c := r.connectAs(broker.ConnInfo{Protocol: "test", ID: broker.MigrationConnPrefix + "1", User: "root"})
	c.subscribe(broker.Spec{Destination: queueNamed("q")})
	c.send(persistent(queueNamed("q"), "1"), nil)
	if got := c.expect("1")[0].Message.UserID; got != "" {
		t.Errorf("JMSXUserID is %q", got)
	}
}

func TestReplyToAWillNamesItsUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { withPermissions(c); c.UserIDs = true })
		root, user := r.login("root"), r.login("rw")
		root.subscribe(broker.Spec{Destination: topicNamed("t.commands"), Prefetch: 10})
		root.send(scheduledTo(topicNamed("t.other"), "job"), nil)
		ask := persistent(topicNamed(broker.JobDestination), "").With(propAction, actionBrowse)
		ask.ReplyTo = topicNamed("t.commands")
		r.must(user.c.SetWill(&broker.Will{Message: ask}, false))
		user.c.Close()
		if got := root.expect("job")[0].Message.UserID; got != "rw" {
			t.Errorf("JMSXUserID is %q, want rw", got)
		}
	})
}

func TestEndOfABranchChecksEverySourceOfARange(t *testing.T) {
	r := newRig(t, withPermissions)
	root := r.login("root")
	s := root.subscribe(broker.Spec{Destination: queueNamed("t.q,hidden.q")})
	root.send(volatileMessage(queueNamed("t.q"), "1"), nil)
	first := root.expect("1")[0]
	root.send(volatileMessage(queueNamed("hidden.q"), "2"), nil)
	last, tx := root.expect("2")[0], root.begin(branchName)
	r.must(wait(t, func(done func(error)) { s.Settle(first.ID, last.ID, broker.Outcome{}, tx, done) }))
	_, err := root.prepare(branchName)
	r.must(err)
	wantSecurity(t, r.login("r").commit(branchName, false))
	r.must(root.commit(branchName, false))
}

// Guests choose their names. This guest has left a session, and the broker no longer admits guests.
func TestRemovedUserDoesNotBecomeItsNamesake(t *testing.T) {
	r := newRig(t, withPermissions)
	listed := r.cfg.Access
	open := &access.Guard{Login: access.Modules{{Flag: access.Required, Check: access.Guest{}}}}
	r.cfg.Access = func() *access.Guard { return open }
	r.failover()
	guest := r.connectAs(broker.ConnInfo{ClientID: "device", User: "root"}).c
	note := guest.OwnerNote()
	r.must(wait(t, func(done func(error)) { r.must(guest.Note("device", note, done)) }))
	r.cfg.Access = listed
	r.failover()
	owner := r.connectAs(broker.ConnInfo{ClientID: "device", AsOwner: true}).c
	if got := owner.OwnerNote(); got != note {
		t.Errorf("got the note %s, want %s", got, note)
	}
	wantKind(t, r.b.current().deferred.send(t.Context(), owner.(*localConn).UserRecord(), "device", persistent(queueNamed("hidden.q"), "x")), broker.KindSecurity)
}

func TestTopicsOfADurableListAreParsedOnce(t *testing.T) {
	r := newRig(t, withPermissions)
	reader := r.login("r")
	unsubscribe := func(topics string) error {
		r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: topics, Topic: topics}))
		return wait(t, func(done func(error)) { reader.c.RemoveDurable("c", topics, done) })
	}
	r.must(unsubscribe("t.a,topic://t.http://x"))
	wantKind(t, unsubscribe("topic://temp-topic://a,topic://temp-topic://b"), broker.KindSecurity)
}

func TestMigrationKeepsOnlyASessionThatItMayRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			p, root := c.Access().Permissions, []string{"root"}
			p.Entries = append(p.Entries, access.Entry{Kind: access.Queue, Pattern: "Quorate.Migration", Write: []string{"w"}},
				access.Entry{Kind: access.Topic, Pattern: "hidden.>", Read: root, Admin: root})
		})
		owner := r.connectAs(broker.ConnInfo{User: "root", Password: "pw", ClientID: "c"})
		owner.subscribe(broker.Spec{Destination: topicNamed("hidden.t"), DurableName: "AT_LEAST_ONCE:hidden/t"})
		r.must(wait(t, func(done func(error)) { r.must(owner.c.Note("c", "for 60", done)) }))
		for _, user := range []string{"rwa", "root"} {
			_, err := r.login(user).local().suspendExpiry("keep", "c")
			if suspended := len(r.b.Noted("for")) == 0; suspended != (user == "root") || suspended != (err == nil) {
				t.Errorf("%s: suspended %v, %v", user, suspended, err)
			}
		}
	})
}
