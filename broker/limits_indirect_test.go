package broker

import (
	"testing"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/internal/limits"
	"github.com/quorate/quorate/message"
)

func TestRefusedReplacementKeepsDurableSubscription(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{Durables: 1})
	a, spec := r.connect("a"), Spec{Destination: topicNamed("t"), DurableName: "d"}
	a.subscribe(spec).Close(nil)
	a.sends(spec.Destination, 1, 1)
	larger := spec
	larger.Selector = `REGEX('\pL', a)`
	wantLimit(t, a.trySubscribe(larger), "maxDurableSubscriptions")
	a.sends(spec.Destination, 2, 2)
	a.subscribe(spec)
	a.expect("1", "2")

	// The subscription is in use, so the change is refused. At the end of the test, the rig checks
	// that the refused request holds no quota.
	spec.Selector = "changed"
	if err := a.trySubscribe(spec); KindOf(err) != KindInUse {
		t.Errorf("got %v, want %v", err, KindInUse)
	}
}

// browseScheduled schedules a message to a queue and asks for the scheduled messages.
func (o *client) browseScheduled(queue string, replyTo message.Destination) error {
	o.t.Helper()
	o.send(persistent(queueNamed(queue), "job").With(propDelay, int64(3_600_000)), nil)
	request := volatileMessage(topicNamed(jobDestination), "").With(propAction, actionBrowse)
	request.ReplyTo = replyTo
	return o.trySend(request, nil)
}

func TestSchedulerRepliesObeyDestinationLimit(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{Destinations: 1})
	wantLimit(t, r.connect("a").browseScheduled("q", queueNamed("new")), "maxDestinations")
}

func TestSchedulerRepliesConvertPathSeparators(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Virtual.PathSeparators = "/" })
	a := r.connect("a")
	a.subscribe(Spec{Destination: queueNamed("x/y")})
	if err := a.browseScheduled("q", queueNamed("x/y")); err != nil {
		t.Fatal(err)
	}
	a.expect("job")
}

func TestReplyToStatisticsNameNeedsAdminPermission(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withStatisticsUsers(c)
		p := c.Access().Permissions
		p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: jobDestination, Write: []string{"users"}, Admin: []string{"users"}})
	})
	o := r.login("monitor")
	if err := o.browseScheduled("replies", queueNamed("replies")); err != nil {
		t.Fatal(err)
	}
	wantSecurity(t, o.browseScheduled("replies", queueNamed(brokerStatistics)))
}
