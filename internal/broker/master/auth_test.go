package master

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/issuer"
)

// withPermissions grants the groups r, w and a the read, write and admin permission for "t.>" and
// for temporary destinations. The name of each user lists the user's groups.
func withPermissions(c *Config) {
	users := access.NewUsers()
	for mask := range 8 {
		users.Add(groupNames(mask), "pw", strings.Join(strings.Split(groupNames(mask), ""), ","))
	}
	e := access.Entry{Read: []string{"r"}, Write: []string{"w"}, Admin: []string{"a"}, Pattern: "t.>"}
	queues, topics := e, e
	queues.Kind, topics.Kind = access.Queue, access.Topic
	hidden := access.Entry{Kind: access.Queue, Pattern: "hidden.>", Admin: []string{"root"}, Write: []string{"root"}, Read: []string{"root"}}
	in := access.Entry{Kind: access.Queue, Pattern: "in.*", Write: []string{"w"}} // these queues only forward, and are never created
	jobs := access.Entry{Kind: access.Topic, Pattern: "ActiveMQ.Scheduler.>", Write: []string{"*"}, Admin: []string{"*"}}
	users.Add("root", "pw", "r,w,a,root")
	g := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{queues, topics, hidden, in, jobs}, Temp: &e}}
	c.Access = func() *access.Guard { return g }
	to := func(from, name string) policy.Composite {
		return policy.Composite{Destination: queueNamed(from), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed(name)}}}
	}
	c.Virtual.Topics = []policy.VirtualTopic{{Name: "t.virtual", Prefix: "hidden.for."}}
	c.Virtual.Composites = []policy.Composite{to("in.there", "hidden.there"), to("in.new", "hidden.new")}
}

// groupNames returns the names of the groups in a bit mask.
func groupNames(mask int) string {
	name := ""
	for i, g := range []string{"r", "w", "a"} {
		if mask&(1<<i) != 0 {
			name += g
		}
	}
	return name
}

func (r *rig) login(user string) *client {
	r.t.Helper()
	o := &client{t: r.t, got: make(chan *broker.Delivery, 100), closed: make(chan error, 1)}
	c, err := r.b.Connect(broker.ConnInfo{Protocol: "test", User: user, Password: "pw", Remote: "r", ClientID: user}, o)
	if err != nil {
		r.t.Fatal(err)
	}
	o.c = c
	return o
}

// TestEveryPermission tries each operation with each set of permissions. The operation succeeds
// with the required permissions, and otherwise fails with ActiveMQ's error text.
func TestEveryPermission(t *testing.T) {
	r := newRig(t, withPermissions)
	root := r.login("root")
	send := func(o *client, d message.Destination, props ...message.Property) error {
		done := make(chan error, 1)
		if err := o.c.Send(broker.Producer{}, &message.Message{Destination: d, Persistent: true, Body: []byte("x"), Properties: props}, nil, func(err error) { done <- err }); err != nil {
			return err
		}
		return await(t, done)
	}
	subscribe := func(o *client, s broker.Spec) error {
		sub, err := o.c.Subscribe(s)
		if err == nil {
			sub.Close(nil)
		}
		return err
	}
	answer := func(do func(func(error))) error {
		done := make(chan error, 1)
		do(func(err error) { done <- err })
		return await(t, done)
	}
	for _, d := range []message.Destination{queueNamed("t.q"), queueNamed("t.p"), topicNamed("t.t"), topicNamed("t.virtual"), queueNamed("hidden.there"), queueNamed("hidden.for.t.virtual")} {
		if err := send(root, d); err != nil {
			t.Fatal(err)
		}
	}
	tempQueue, err := root.c.TempDestination(message.TempQueue, "")
	if err != nil {
		t.Fatal(err)
	}
	later := message.Property{Name: "AMQ_SCHEDULED_DELAY", Value: int64(3600_000)}
	browse := []message.Property{{Name: "AMQ_SCHEDULER_ACTION", Value: "BROWSE"}}
	for _, op := range []struct {
		name, needs string
		do          func(o *client, fresh string) error
	}{
		{"send to a queue", "w", func(o *client, _ string) error { return send(o, queueNamed("t.q")) }},
		{"send to a new queue", "wa", func(o *client, n string) error { return send(o, queueNamed(n)) }},
		{"send to a topic", "w", func(o *client, _ string) error { return send(o, topicNamed("t.t")) }},
		{"send to a new topic", "wa", func(o *client, n string) error { return send(o, topicNamed(n)) }},
		{"send to several", "w", func(o *client, _ string) error { return send(o, queueNamed("t.q,t.p")) }},
		{"send to several, one hidden", "never", func(o *client, _ string) error { return send(o, queueNamed("t.q,hidden.there")) }},
		{"send to several, one new", "wa", func(o *client, n string) error { return send(o, queueNamed("t.q,"+n)) }},
		{"send through a composite", "w", func(o *client, _ string) error { return send(o, queueNamed("in.there")) }},
		{"send through a composite to a new queue", "never", func(o *client, _ string) error { return send(o, queueNamed("in.new")) }},
		{"send later", "w", func(o *client, _ string) error { return send(o, queueNamed("t.q"), later) }},
		{"send later to a new queue", "wa", func(o *client, n string) error { return send(o, queueNamed(n), later) }},
		{"send later through a composite", "w", func(o *client, _ string) error { return send(o, queueNamed("in.there"), later) }},
		{"send later through a composite to a new queue", "never", func(o *client, _ string) error { return send(o, queueNamed("in.new"), later) }},
		{"send to a virtual topic with a hidden queue", "w", func(o *client, _ string) error { return send(o, topicNamed("t.virtual")) }},
		{"send to a temporary queue", "w", func(o *client, _ string) error { return send(o, tempQueue) }},
		{"send in a transaction", "w", func(o *client, _ string) error {
			tx, err := o.c.Begin()
			if err != nil {
				return err
			}
			defer tx.Rollback(nil)
			return o.c.Send(broker.Producer{}, &message.Message{Destination: queueNamed("t.q")}, tx, nil)
		}},
		{"browse jobs", "w", func(o *client, _ string) error {
			return o.c.Send(broker.Producer{}, &message.Message{Destination: topicNamed("ActiveMQ.Scheduler.Management"), ReplyTo: queueNamed("t.q"), Properties: browse}, nil, nil)
		}},
		{"browse jobs with a hidden reply queue", "never", func(o *client, _ string) error {
			return o.c.Send(broker.Producer{}, &message.Message{Destination: topicNamed("ActiveMQ.Scheduler.Management"), ReplyTo: queueNamed("hidden.there"), Properties: browse}, nil, nil)
		}},
		{"announce a producer", "w", func(o *client, _ string) error { return o.c.MaySend(queueNamed("t.q")) }},
		{"announce a new queue", "a", func(o *client, n string) error { return o.local().auth().mayCreateAll(queueNamed(n)) }},
		{"subscribe to a queue", "r", func(o *client, _ string) error { return subscribe(o, broker.Spec{Destination: queueNamed("t.q")}) }},
		{"subscribe to a new queue", "ra", func(o *client, n string) error { return subscribe(o, broker.Spec{Destination: queueNamed(n)}) }},
		{"subscribe to several, one hidden", "never", func(o *client, _ string) error {
			return subscribe(o, broker.Spec{Destination: queueNamed("t.q,hidden.there")})
		}},
		{"subscribe to a topic", "r", func(o *client, _ string) error { return subscribe(o, broker.Spec{Destination: topicNamed("t.t")}) }},
		{"subscribe to a new topic", "ra", func(o *client, n string) error { return subscribe(o, broker.Spec{Destination: topicNamed(n)}) }},
		{"subscribe with wildcards", "r", func(o *client, _ string) error { return subscribe(o, broker.Spec{Destination: queueNamed("t.>")}) }},
		{"subscribe to everything", "never", func(o *client, _ string) error { return subscribe(o, broker.Spec{Destination: queueNamed(">")}) }},
		{"subscribe durably", "r", func(o *client, _ string) error {
			return subscribe(o, broker.Spec{Destination: topicNamed("t.t"), DurableName: "d"})
		}},
		{"subscribe durably to more", "never", func(o *client, _ string) error {
			return subscribe(o, broker.Spec{Destination: topicNamed("*.t"), DurableName: "e"})
		}},
		{"browse", "r", func(o *client, _ string) error {
			return subscribe(o, broker.Spec{Destination: queueNamed("t.q"), Browser: true})
		}},
		{"browse a hidden queue", "never", func(o *client, _ string) error {
			return subscribe(o, broker.Spec{Destination: queueNamed("hidden.there"), Browser: true})
		}},
		{"replace another user's durable subscription", "ra", func(o *client, n string) error {
			c, err := r.b.Connect(broker.ConnInfo{User: "root", Password: "pw", ClientID: n}, &client{got: make(chan *broker.Delivery, 1), closed: make(chan error, 1)})
			if err != nil {
				return err
			}
			s, err := c.Subscribe(broker.Spec{Destination: topicNamed("t.t"), DurableName: "d"})
			if err != nil {
				return err
			}
			s.Close(nil)
			c.Close()
			c, err = r.b.Connect(broker.ConnInfo{User: o.c.Info().User, Password: "pw", ClientID: n}, &client{got: make(chan *broker.Delivery, 1), closed: make(chan error, 1)})
			if err != nil {
				return err
			}
			defer c.Close()
			_, err = c.Subscribe(broker.Spec{Destination: topicNamed("t.t"), DurableName: "d", Selector: "a = 1"})
			return err
		}},
		{"create a temporary queue", "a", func(o *client, _ string) error {
			_, err := o.c.TempDestination(message.TempQueue, "")
			return err
		}},
		{"delete a queue", "a", func(o *client, n string) error {
			if err := send(root, queueNamed(n)); err != nil {
				return err
			}
			return answer(func(done func(error)) { o.c.Delete(queueNamed(n), done) })
		}},
		{"delete a topic", "a", func(o *client, _ string) error {
			return answer(func(done func(error)) { o.c.Delete(topicNamed("t.none"), done) })
		}},
		{"delete an unused queue", "a", func(o *client, n string) error {
			if err := subscribe(root, broker.Spec{Destination: queueNamed(n)}); err != nil {
				return err
			}
			return answer(func(done func(error)) { o.c.DeleteUnused(n, done) })
		}},
		{"delete another user's durable subscription", "ra", func(o *client, n string) error {
			if err := subscribe(root, broker.Spec{Destination: topicNamed("t.t"), DurableName: n}); err != nil {
				return err
			}
			return answer(func(done func(error)) { o.c.RemoveDurable("root", n, done) })
		}},
	} {
		for mask := range 8 {
			user := groupNames(mask)
			if user == "" {
				continue
			}
			o := r.login(user)
			err := op.do(o, fmt.Sprintf("t.new.%s.%d", strings.NewReplacer(" ", "-", ",", "").Replace(op.name), mask))
			o.c.Close()
			want := !slices.ContainsFunc(strings.Split(op.needs, ""), func(g string) bool { return !strings.Contains(user, g) })
			switch {
			case want && err != nil:
				t.Errorf("%s with permissions %s: %v", op.name, user, err)
			case !want && (broker.KindOf(err) != broker.KindSecurity || !strings.HasPrefix(err.Error(), "User "+user+" is not authorized to ")):
				t.Errorf("%s with permissions %s: got %v, want a refusal", op.name, user, err)
			}
		}
	}
}

// A wildcard subscription skips existing and new destinations that its user may not read.
func TestWildcardsSkipUnreadableDestinations(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		c.Access().Permissions.Entries = append(c.Access().Permissions.Entries,
			access.Entry{Kind: access.Queue, Pattern: "x.open", Read: []string{"r"}}, access.Entry{Kind: access.Queue, Pattern: "x.late", Read: []string{"r"}},
			access.Entry{Kind: access.Queue, Pattern: ">", Read: []string{"root"}, Write: []string{"root"}, Admin: []string{"root"}})
	})
	root, o := r.login("root"), r.login("r")
	send := func(name string) {
		t.Helper()
		done := make(chan error, 1)
		if err := root.c.Send(broker.Producer{}, &message.Message{Destination: queueNamed(name), Body: []byte(name)}, nil, func(err error) { done <- err }); err != nil {
			t.Fatal(err)
		}
		if err := await(t, done); err != nil {
			t.Fatal(err)
		}
	}
	send("x.open")
	send("x.secret")
	if _, err := o.c.Subscribe(broker.Spec{Destination: queueNamed("x.*"), Prefetch: 10}); err != nil {
		t.Fatal(err)
	}
	send("x.hidden")
	send("x.late")
	var got []string
	for range 2 {
		select {
		case d := <-o.got:
			got = append(got, string(d.Message.Body))
		case <-time.After(testTimeout):
			t.Fatalf("received only %q", got)
		}
	}
	if slices.Sort(got); !slices.Equal(got, []string{"x.late", "x.open"}) {
		t.Errorf("got %q", got)
	}
	for _, name := range []string{"x.secret", "x.hidden"} {
		r.b.current().registry.mu.RLock()
		n := r.b.current().registry.queues[name].stats.consumers.Load()
		r.b.current().registry.mu.RUnlock()
		if n != 0 {
			t.Errorf("%s has a consumer that may not read it", name)
		}
	}
}

// An unknown user and a wrong password get the same error.
func TestLoginIsRefused(t *testing.T) {
	r := newRig(t, withPermissions)
	for user, password := range map[string]string{"root": "wrong", "ghost": "pw", "": ""} {
		_, err := r.b.Connect(broker.ConnInfo{User: user, Password: password}, &client{})
		if want := "User name [" + cmp.Or(user, "null") + "] or password is invalid."; broker.KindOf(err) != broker.KindSecurity || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if o := r.login("root"); o.c.Info().Password != "" {
		t.Error("the password was not cleared")
	}
}

// A failed login cannot fill the logs with a long user name.
func TestRefusedUserNameIsTruncated(t *testing.T) {
	var loggedName string
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		c.LoggedIn = func(info broker.ConnInfo, _ error) { loggedName = info.User }
	})
	_, err := r.b.Connect(broker.ConnInfo{User: strings.Repeat("x", 4000), Password: "pw"}, &client{})
	wantKind(t, err, broker.KindSecurity)
	if loggedName != strings.Repeat("x", 200) {
		t.Errorf("%d bytes of the name are logged, want 200", len(loggedName))
	}
}

// A change of the permissions applies to open connections.
func TestPermissionsChange(t *testing.T) {
	var now atomic.Pointer[access.Guard]
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		now.Store(c.Access())
		c.Access = now.Load
	})
	take := func(entries ...access.Entry) {
		g := *now.Load()
		g.Permissions = &access.Permissions{Entries: entries}
		now.Store(&g)
		r.b.AccessChanged()
	}
	before := now.Load().Permissions.Entries
	root, sender, reader, finder := r.login("root"), r.login("w"), r.login("r"), r.login("ra")
	root.send(persistent(queueNamed("t.q"), "1"), nil)
	sender.send(persistent(queueNamed("t.q"), "2"), nil)
	reader.subscribe(broker.Spec{Destination: queueNamed("t.q"), Prefetch: 1})
	finder.subscribe(broker.Spec{Destination: queueNamed("t.*"), Prefetch: 10})

	more := access.Entry{Kind: access.Queue, Pattern: "t.later", Read: []string{"root"}}
	take(append(slices.Clone(before), more)...)
	root.send(persistent(queueNamed("t.q"), "3"), nil)
	if len(reader.closed)+len(finder.closed) > 0 {
		t.Error("a connection was closed although it lost no permission")
	}
	take(access.Entry{Kind: access.Queue, Pattern: "t.>", Read: []string{"a"}, Write: []string{"root"}, Admin: []string{"a"}})
	if err := sender.trySend(persistent(queueNamed("t.q"), "4"), nil); broker.KindOf(err) != broker.KindSecurity {
		t.Errorf("send without the write permission: got %v, want a refusal", err)
	}
	if err := await(t, reader.closed); err.Error() != "User r is not authorized to read from: queue://t.q" {
		t.Errorf("the consumer's connection was closed with %v", err)
	}
	if len(finder.closed) > 0 {
		t.Error("a consumer was disconnected although it may read all its queues")
	}
}

// Removing a user or changing the password closes the user's connections.
func TestUserIsRemoved(t *testing.T) {
	users := func(all ...string) *access.Guard {
		list := access.NewUsers()
		for _, name := range all {
			list.Add(name, "pw", "g")
		}
		return &access.Guard{Login: list}
	}
	var now atomic.Pointer[access.Guard]
	now.Store(users("ann", "bob", "cat"))
	r := newRig(t, func(c *Config) { c.Access = now.Load })
	ann, bob, cat := r.login("ann"), r.login("bob"), r.login("cat")
	list := access.NewUsers()
	list.Add("bob", "pw", "g")
	list.Add("cat", "another", "g")
	now.Store(&access.Guard{Login: list})
	r.b.AccessChanged()
	wantSecurity(t, await(t, cat.closed))
	wantSecurity(t, await(t, ann.closed))
	if err := ann.local().maySend(queueNamed("q")); !broker.EndsConnection(err) { // MQTT 3 confirms a message that a permission refuses
		t.Errorf("a send that overlaps the close gets %v, want no answer", err)
	}
	bob.send(persistent(queueNamed("q"), "1"), nil)
}

func wantSecurity(t *testing.T, err error) {
	t.Helper()
	if broker.KindOf(err) != broker.KindSecurity {
		t.Errorf("got %v, want a refusal", err)
	}
}

// withStatisticsUsers enables the statistics plugin and adds two users. The user "monitor" may only
// write to the plugin's queues. Both users may use the queue "replies" and all temporary
// destinations.
func withStatisticsUsers(c *Config) {
	withStatistics(c)
	users, all := access.NewUsers(), []string{"users"}
	users.Add("monitor", "pw", "users,monitors")
	users.Add("other", "pw", "users")
	g := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{
		{Kind: access.Queue, Pattern: "replies", Read: all, Write: all, Admin: all},
		{Kind: access.Queue, Pattern: broker.StatisticsPrefix + ">", Write: []string{"monitors"}},
	}}}
	c.Access = func() *access.Guard { return g }
}

func TestTemporaryDestinationsTakeNoBrokerRequests(t *testing.T) {
	r := newRig(t, withStatisticsUsers)
	o := r.login("other")
	for _, name := range []string{broker.BrokerStatistics, broker.SubscriptionStatistics, broker.DestinationStatistics + ".replies", broker.JobDestination} {
		for _, kind := range []message.Kind{message.Queue, message.Topic, message.TempQueue, message.TempTopic} {
			request := volatileMessage(message.Destination{Kind: kind, Name: name}, "").With(propAction, actionBrowse)
			request.ReplyTo = queueNamed("replies")
			want := broker.KindSecurity
			if kind.IsTemp() {
				want = broker.KindInvalidDestination // the destination does not exist
			}
			if err := o.trySend(request, nil); broker.KindOf(err) != want {
				t.Errorf("a request to %s: got %v, want %v", request.Destination, err, want)
			}
		}
	}
}

func TestStatisticsNeedOnlyTheWritePermission(t *testing.T) {
	r := newRig(t, withStatisticsUsers)
	o := r.login("monitor")
	o.subscribe(broker.Spec{Destination: queueNamed("replies"), Prefetch: 10})
	for _, name := range []string{broker.DestinationStatistics + ".>", broker.DestinationStatistics + ".replies"} {
		if err := o.c.CreateForProducer(queueNamed(name)); err != nil {
			t.Fatal(err)
		}
		wantFields(t, o.askStatistics(t, queueNamed(name), 1)[0], 19, map[string]any{"destinationName": "queue://replies"})
	}
	// A message without a reply destination is not a statistics request. Sending it would create
	// the queue, which this user may not do.
	wantSecurity(t, o.trySend(persistent(queueNamed(broker.BrokerStatistics), "x"), nil))
	wantSecurity(t, o.trySend(persistent(queueNamed(broker.BrokerStatistics), "x").With(propDelay, int64(60_000)), nil))
}

func TestStatisticsHideUnreadableNames(t *testing.T) {
	r := newRig(t, withStatisticsUsers)
	if err := r.b.Create(t.Context(), queueNamed("hidden")); err != nil {
		t.Fatal(err)
	}
	o := r.login("monitor")
	o.subscribe(broker.Spec{Destination: queueNamed("replies"), Prefetch: 10})
	all := o.askStatistics(t, queueNamed(broker.DestinationStatistics+".>"), 2, propEndOfList)
	wantFields(t, all[0], 19, map[string]any{"destinationName": "queue://replies"})
	wantFields(t, all[1], 0, nil)
}

func TestForwardedRequestIsIgnored(t *testing.T) {
	r := newRig(t, withPermissions)
	bridge := r.login("root")
	bridge.send(scheduledTo(queueNamed("t.q"), "x"), nil)
	bridge.send(volatileMessage(topicNamed(broker.JobDestination), "").With(propAction, actionRemoveAll).With(message.BrokerPath, "other"), nil)
	if n := r.b.Usage().Jobs; n != 1 {
		t.Errorf("%d scheduled messages are left, want 1", n)
	}
}

func TestUnroutedSendNeedsThePermissionsOfAMigration(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		p := c.Access().Permissions
		p.Entries = append(p.Entries, access.Entry{Kind: access.Queue, Pattern: "Quorate.Migration.>", Write: []string{"root"}})
	})
	send := func(o *client) error {
		return o.c.SendTo(o.subscribe(broker.Spec{Destination: queueNamed("t.q")}), persistent(queueNamed("t.q"), "x"), 0, nil, nil)
	}
	wantSecurity(t, send(r.login("rwa")))
	if err := send(r.login("root")); err != nil {
		t.Error(err)
	}
}

// permitUsers grants all users of withStatisticsUsers every permission for some patterns.
func permitUsers(c *Config, kind access.Kind, patterns ...string) {
	p, all := c.Access().Permissions, []string{"users"}
	for _, pattern := range patterns {
		p.Entries = append(p.Entries, access.Entry{Kind: kind, Pattern: pattern, Read: all, Write: all, Admin: all})
	}
}

func TestSchedulerTakesOnlyDirectRequests(t *testing.T) {
	a := newRig(t, nil).connect("a")
	for _, name := range []string{"t," + broker.JobDestination, broker.JobDestination + ",t"} {
		if err := a.trySend(persistent(topicNamed(name), "x"), nil); broker.KindOf(err) != broker.KindInvalidDestination {
			t.Errorf("a message to %s: got %v, want %v", name, err, broker.KindInvalidDestination)
		}
	}
	if err := a.browseScheduled("q", topicNamed(broker.JobDestination)); broker.KindOf(err) != broker.KindInvalidDestination {
		t.Errorf("a reply to the scheduler: got %v, want %v", err, broker.KindInvalidDestination)
	}
}

func TestSchedulerRepliesObeyQueueLimit(t *testing.T) {
	a := policyRig(t, func(p *policy.Policy) { p.QueueMessages = 1 }).connect("a")
	a.send(persistent(queueNamed("full"), "x"), nil)
	if err := a.browseScheduled("q", queueNamed("full")); broker.KindOf(err) != broker.KindResourceLimit {
		t.Errorf("got %v, want %v", err, broker.KindResourceLimit)
	}
}

func TestStatisticsCheckEachNameOfList(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withStatisticsUsers(c)
		permitUsers(c, access.Queue, broker.DestinationStatistics+".mine")
	})
	request := volatileMessage(queueNamed(broker.DestinationStatistics+".mine,replies"), "")
	request.ReplyTo = queueNamed("replies")
	wantSecurity(t, r.login("other").trySend(request, nil))
	r.login("monitor").send(request, nil)
}

func TestOriginalDestinationIsConvertedBeforeCheck(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withStatisticsUsers(c)
		permitUsers(c, access.Queue, "*", "mine.x")
		c.Virtual.PathSeparators = "/"
	})
	o := r.login("other")
	o.subscribe(broker.Spec{Destination: queueNamed("replies"), Prefetch: 10})
	for name, want := range map[string]message.Destination{"secret/x": {}, "mine/x": queueNamed("mine.x")} {
		m := persistent(queueNamed("replies"), name)
		m.Original = queueNamed(name)
		o.send(m, nil)
		if got := o.expect(name)[0].Message.Original; got != want {
			t.Errorf("%s became %v, want %v", name, got, want)
		}
	}
}

func TestAdvisoryOfWildcardSubscriptionHidesContent(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withStatisticsUsers(c)
		permitUsers(c, access.Topic, "a.mine", broker.AdvisoryPrefix+">")
	})
	o := r.login("other")
	o.subscribe(broker.Spec{Destination: topicNamed(broker.AdvisoryPrefix + "Expired.>"), Prefetch: 10})
	for name, readable := range map[string]bool{"a.mine": true, "a.*": false, "a.mine,a.secret": false} {
		m := persistent(topicNamed("a.secret"), "x").With("content", "x")
		o.local().master.observe(Event{Kind: MessageExpired, Destination: topicNamed(name), Message: m})
		if _, shown := o.expect("")[0].Message.Attached.(*broker.Advisory).Message.Property("content"); shown != readable {
			t.Errorf("the advisory of %s shows the content: %v, want %v", name, shown, readable)
		}
	}
}

func TestBackfillDoesNotFollowAChangedRule(t *testing.T) {
	rule := func(to string) policy.Virtual {
		return policy.Virtual{Composites: []policy.Composite{{Destination: queueNamed("t.orders"), ForwardOnly: true, Forward: []policy.Forward{{Destination: topicNamed(to)}}}}}
	}
	for name, after := range map[string]policy.Virtual{"removed": {}, "retargeted": rule("t.audit")} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withPermissions(c)
				p, root := c.Access().Permissions, []string{"root"}
				p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: ">", Read: root, Admin: root})
				c.Virtual = rule("hidden.audit")
			})
			root, reader := r.login("root"), r.login("ra")
			root.subscribe(broker.Spec{Destination: topicNamed("*.*"), DurableName: "audit"}).Close(nil)
			root.send(persistent(queueNamed("t.orders"), "secret"), nil)
			r.reload(Rules{Virtual: after})
			reader.subscribe(broker.Spec{Destination: topicNamed("t.>"), DurableName: "d", Retroactive: true, Backfill: true})
			reader.wantSettled("")
		})
	}
}

// The record of a routed message names its topic, so the user need not be permitted to read the whole source.
func TestBackfillOfARestrictedUserHasRoutedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			p, root := c.Access().Permissions, []string{"root"}
			p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: ">", Read: root, Admin: root})
			c.Virtual = policy.Virtual{Composites: []policy.Composite{{Destination: queueNamed("t.orders"), ForwardOnly: true, Forward: []policy.Forward{{Destination: topicNamed("t.audit")}}}}}
		})
		root, reader := r.login("root"), r.login("ra")
		root.subscribe(broker.Spec{Destination: topicNamed("*.*"), DurableName: "audit"}).Close(nil)
		root.send(persistent(queueNamed("t.orders"), "routed"), nil)
		reader.subscribe(broker.Spec{Destination: topicNamed("t.>"), DurableName: "d", Retroactive: true, Backfill: true})
		reader.wantSettled("routed")
	})
}

func TestEnablingCloseOnExpiryClosesAnExpiredConnection(t *testing.T) {
	i := issuer.New(t) // its listener would stop the simulated clock
	synctest.Test(t, func(t *testing.T) {
		var now atomic.Pointer[access.Guard]
		use := func(closeOnExpiry string) {
			now.Store(&access.Guard{Login: loginModules(t, `a { org.apache.activemq.oauth2.OAuth2LoginModule required issuer="`+i.URL+`"
				audience="*" jwksFile="u" closeOnExpiry=`+closeOnExpiry+`; };`, i.KeySet())})
		}
		use("false")
		r := newRig(t, func(c *Config) { c.Access = now.Load })
		ann := r.connectAs(broker.ConnInfo{Password: i.Token("ann", issuer.Claims{"exp": time.Now().Unix() + 5})})
		time.Sleep(time.Minute)
		ann.send(persistent(queueNamed("q"), "x"), nil)
		use("true")
		r.b.AccessChanged()
		if err := await(t, ann.closed); !errors.Is(err, broker.ErrTokenExpired) {
			t.Errorf("the connection was closed with %v", err)
		}
	})
}

func TestGrantCreatesTheQueueOfAWildcardConsumer(t *testing.T) {
	var now atomic.Pointer[access.Guard]
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		c.Virtual.Topics = []policy.VirtualTopic{{Name: "t.>", Prefix: "Consumer.*."}}
		now.Store(c.Access())
		c.Access = now.Load
	})
	grant := func(admin ...string) {
		g := *now.Load()
		g.Permissions = &access.Permissions{Entries: append(slices.Clone(g.Permissions.Entries),
			access.Entry{Kind: access.Queue, Pattern: "Consumer.>", Read: []string{"r"}, Admin: admin})}
		now.Store(&g)
		r.b.AccessChanged()
	}
	grant()
	reader := r.login("r")
	reader.subscribe(broker.Spec{Destination: queueNamed("Consumer.*.t.y"), Prefetch: 10})
	grant("r")
	r.login("root").send(persistent(topicNamed("t.y"), "1"), nil)
	reader.expect("1")
}

func TestRefusalOmitsTheTopicOfAnotherUsersSubscription(t *testing.T) {
	r := newRig(t, withPermissions)
	r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "r", Name: "s", Topic: "hidden"}))
	r.must(r.b.Create(t.Context(), topicNamed("t.a")))
	c := r.login("r")
	for _, err := range []error{
		c.trySubscribe(broker.Spec{Destination: topicNamed("t.a"), DurableName: "s", Guest: true}),
		wait(t, func(done func(error)) { c.c.RemoveDurable("r", "s", done) }),
	} {
		if wantKind(t, err, broker.KindSecurity); strings.Contains(err.Error(), "hidden") || !strings.HasSuffix(err.Error(), "subscription: s") {
			t.Errorf("the error is %q", err)
		}
	}
}

func TestFullSubscriptionOfAnotherUserIsNotNamed(t *testing.T) {
	limit := policyWith(func(p *policy.Policy) {
		p.QueueMessages, p.QueueBytes, p.ProducerFlowControl, p.Advise.WhenFull = 1, 2000, false, true
	})
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		c.Policies.Entries = []policy.Entry{{Kind: message.Topic, Pattern: ">", Policy: limit}, {Pattern: "t.q", Policy: limit}}
	})
	advisories := r.connectAs(broker.ConnInfo{Trusted: true})
	advisories.subscribe(broker.Spec{Destination: topicNamed(broker.AdvisoryPrefix + "FULL.Topic.t.a")})
	r.must(r.b.Create(t.Context(), topicNamed("t.a")))
	r.must(r.b.Create(t.Context(), queueNamed("t.q")))
	r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "hidden,t.a"}))
	w := r.login("w")
	for d, want := range map[message.Destination]string{topicNamed("t.a"): "a recipient is Full", queueNamed("t.q"): "queue://t.q is Full"} {
		w.send(persistent(d, "1"), nil)
		if err := w.trySend(persistent(d, "2"), nil); broker.KindOf(err) != broker.KindResourceLimit || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: the error is %v", d, err)
		}
	}
	await(t, advisories.got)
	advisories.subscribe(broker.Spec{Destination: sharedDLQ})
	w.send(delayed(topicNamed("t.a"), strings.Repeat("x", 3000), 1), nil)
	if cause, _ := await(t, advisories.got).Message.Property(propCause); !strings.Contains(fmt.Sprint(cause), "a recipient would exceed") {
		t.Errorf("the dead letter has the cause %q", cause)
	}
	if err := w.browseScheduled("t.q", topicNamed("t.a")); broker.KindOf(err) != broker.KindResourceLimit || strings.Contains(err.Error(), "hidden") {
		t.Errorf("the error of a reply is %v", err)
	}
}
