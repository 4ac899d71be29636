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
