package broker

import (
	"testing"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
)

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
		{Kind: access.Queue, Pattern: statisticsPrefix + ">", Write: []string{"monitors"}},
	}}}
	c.Access = func() *access.Guard { return g }
}

func TestTemporaryDestinationsTakeNoBrokerRequests(t *testing.T) {
	r := newRig(t, withStatisticsUsers)
	o := r.login("other")
	for _, name := range []string{brokerStatistics, subscriptionStatistics, destinationStatistics + ".replies", jobDestination} {
		for _, kind := range []message.Kind{message.Queue, message.Topic, message.TempQueue, message.TempTopic} {
			request := volatileMessage(message.Destination{Kind: kind, Name: name}, "").With(propAction, actionBrowse)
			request.ReplyTo = queueNamed("replies")
			want := KindSecurity
			if kind.IsTemp() {
				want = KindInvalidDestination // the destination does not exist
			}
			if err := o.trySend(request, nil); KindOf(err) != want {
				t.Errorf("a request to %s: got %v, want %v", request.Destination, err, want)
			}
		}
	}
}

func TestStatisticsNeedOnlyTheWritePermission(t *testing.T) {
	r := newRig(t, withStatisticsUsers)
	o := r.login("monitor")
	o.subscribe(Spec{Destination: queueNamed("replies"), Prefetch: 10})
	for _, name := range []string{destinationStatistics + ".>", destinationStatistics + ".replies"} {
		if err := o.c.CreateForProducer(queueNamed(name)); err != nil {
			t.Fatal(err)
		}
		wantFields(t, o.askStatistics(t, queueNamed(name), 1)[0], 19, map[string]any{"destinationName": "queue://replies"})
	}
	// A message without a reply destination is not a statistics request. Sending it would create
	// the queue, which this user may not do.
	wantSecurity(t, o.trySend(persistent(queueNamed(brokerStatistics), "x"), nil))
	wantSecurity(t, o.trySend(persistent(queueNamed(brokerStatistics), "x").With(propDelay, int64(60_000)), nil))
}

func TestStatisticsHideUnreadableNames(t *testing.T) {
	r := newRig(t, withStatisticsUsers)
	if err := r.b.Create(t.Context(), queueNamed("hidden")); err != nil {
		t.Fatal(err)
	}
	o := r.login("monitor")
	o.subscribe(Spec{Destination: queueNamed("replies"), Prefetch: 10})
	all := o.askStatistics(t, queueNamed(destinationStatistics+".>"), 2, propEndOfList)
	wantFields(t, all[0], 19, map[string]any{"destinationName": "queue://replies"})
	wantFields(t, all[1], 0, nil)
}

func TestForwardedRequestIsIgnored(t *testing.T) {
	r := newRig(t, withPermissions)
	bridge := r.login("root")
	bridge.send(scheduledTo(queueNamed("t.q"), "x"), nil)
	bridge.send(volatileMessage(topicNamed(jobDestination), "").With(propAction, actionRemoveAll).With(message.BrokerPath, "other"), nil)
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
		return o.c.SendTo(o.subscribe(Spec{Destination: queueNamed("t.q")}), persistent(queueNamed("t.q"), "x"), 0, nil, nil)
	}
	wantSecurity(t, send(r.login("rwa")))
	if err := send(r.login("root")); err != nil {
		t.Error(err)
	}
}
