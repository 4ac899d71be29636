package broker

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// loginAgain is login without a client id, for a user who may already be connected.
func (r *rig) loginAgain(user string) *client {
	r.t.Helper()
	o := &client{t: r.t, got: make(chan *Delivery, 100), closed: make(chan error, 1)}
	c, err := r.b.Connect(ConnInfo{User: user, Password: "pw"}, o)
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
	return o.trySend(&message.Message{Destination: topicNamed(jobDestination), ReplyTo: queueNamed("t.replies"),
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
	replies.subscribe(Spec{Destination: queueNamed("t.replies"), Prefetch: 100})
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
	if KindOf(err) != KindSecurity || !strings.Contains(err.Error(), "not authorized to remove: queue://t.q") {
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

// Creating a queue needs no permission for its mirror topic. Subscribing to the mirror needs its
// own read permission.
func TestMirrorIsCreatedByTheBroker(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		c.Virtual.Mirror = &Mirror{Prefix: "mirror."}
	})
	r.login("wa").send(persistent(queueNamed("t.new"), "1"), nil)
	if _, err := r.login("rwa").c.Subscribe(Spec{Destination: topicNamed("mirror.t.new")}); KindOf(err) != KindSecurity {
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
		s := o.subscribe(Spec{Destination: queueNamed("t.q"), Prefetch: 1})
		tx := o.begin(branchName)
		if _, err := r.loginAgain("w").c.Branch(branchName, false); KindOf(err) != KindSecurity {
			t.Errorf("another user was not refused: %v", err)
		}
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
				if KindOf(err) != KindSecurity {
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
		p := DefaultPolicy()
		p.Advise.Delivery, p.Advise.IncludeBody = true, true
		c.Policies.Default = &Entry{Policy: p}
		g := *c.Access()
		g.Permissions = &access.Permissions{Entries: append(slices.Clone(g.Permissions.Entries),
			access.Entry{Kind: access.Topic, Pattern: "ActiveMQ.Advisory.>", Read: []string{"*"}})}
		c.Access = func() *access.Guard { return &g }
	})
	root, reader := r.login("root"), r.login("r")
	spec := Spec{Destination: topicNamed("ActiveMQ.Advisory.MessageDelivered.>"), Prefetch: 10}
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
		about, want := d.Message.Attached.(*Event).Message, "secret"
		if about.Destination.Name == "hidden.there" {
			want = ""
		}
		_, reported := about.Property("price")
		if bodyOf(d) != want || string(about.Body) != want || reported != (want != "") || about.ID != "ID:secret" {
			t.Errorf("got %q about %+v, want %q", bodyOf(d), about, want)
		}
	}
}

// A user cannot take over the connection of another user, by connection id or by client id.
func TestTakeoverNeedsTheSameUser(t *testing.T) {
	r := newRig(t, withPermissions)
	victim := &client{t: t, got: make(chan *Delivery, 1), closed: make(chan error, 1)}
	if _, err := r.b.Connect(ConnInfo{ID: "c", ClientID: "c", User: "r", Password: "pw"}, victim); err != nil {
		t.Fatal(err)
	}
	for _, info := range []ConnInfo{{ID: "c", ClientID: "c", User: "w"}, {ClientID: "c", User: "w", Steal: true}} {
		info.Password = "pw"
		if _, err := r.b.Connect(info, &client{}); KindOf(err) != KindInvalidClientID {
			t.Errorf("%+v: got %v, want it refused", info, err)
		}
	}
	if len(victim.closed) > 0 {
		t.Error("the first connection was closed")
	}
	if _, err := r.b.Connect(ConnInfo{ClientID: "c", User: "r", Password: "pw", Steal: true}, &client{got: make(chan *Delivery, 1), closed: make(chan error, 1)}); err != nil {
		t.Errorf("the same user cannot reconnect: %v", err)
	}
}

// A user without a permission for the branch's queues can neither list nor forget a branch that an
// operator has ended.
func TestForgetNeedsPermission(t *testing.T) {
	r := newRig(t, withPermissions)
	root := r.login("root")
	x := store.Xid{Format: 1, Global: "g", Branch: "b"}
	root.send(persistent(queueNamed("t.q"), "1"), nil)
	root.send(persistent(queueNamed("t.q"), "2"), root.begin(x))
	if _, err := root.prepare(x); err != nil {
		t.Fatal(err)
	}
	if err := r.b.EndBranch(t.Context(), x.String(), true); err != nil {
		t.Fatal(err)
	}
	r.failover()
	for _, user := range []string{"r", "w"} {
		o := r.login(user)
		err := wait(t, func(done func(error)) { o.c.ForgetBranch(x, done) })
		if seen := len(o.c.Branches()) == 0; user == "r" && (KindOf(err) != KindSecurity || !seen) || user == "w" && err != nil {
			t.Errorf("user %s: %v", user, err)
		}
	}
}
