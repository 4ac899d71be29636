package broker

import (
	"testing"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
)

// permitUsers grants all users of withStatisticsUsers every permission for some patterns.
func permitUsers(c *Config, kind access.Kind, patterns ...string) {
	p, all := c.Access().Permissions, []string{"users"}
	for _, pattern := range patterns {
		p.Entries = append(p.Entries, access.Entry{Kind: kind, Pattern: pattern, Read: all, Write: all, Admin: all})
	}
}

func TestSchedulerTakesOnlyDirectRequests(t *testing.T) {
	a := newRig(t, nil).connect("a")
	for _, name := range []string{"t," + jobDestination, jobDestination + ",t"} {
		if err := a.trySend(persistent(topicNamed(name), "x"), nil); KindOf(err) != KindInvalidDestination {
			t.Errorf("a message to %s: got %v, want %v", name, err, KindInvalidDestination)
		}
	}
	if err := a.browseScheduled("q", topicNamed(jobDestination)); KindOf(err) != KindInvalidDestination {
		t.Errorf("a reply to the scheduler: got %v, want %v", err, KindInvalidDestination)
	}
}

func TestSchedulerRepliesObeyQueueLimit(t *testing.T) {
	a := policyRig(t, func(p *Policy) { p.QueueMessages = 1 }).connect("a")
	a.send(persistent(queueNamed("full"), "x"), nil)
	if err := a.browseScheduled("q", queueNamed("full")); KindOf(err) != KindResourceLimit {
		t.Errorf("got %v, want %v", err, KindResourceLimit)
	}
}

func TestStatisticsCheckEachNameOfList(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withStatisticsUsers(c)
		permitUsers(c, access.Queue, destinationStatistics+".mine")
	})
	request := volatileMessage(queueNamed(destinationStatistics+".mine,replies"), "")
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
	o.subscribe(Spec{Destination: queueNamed("replies"), Prefetch: 10})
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
		permitUsers(c, access.Topic, "a.mine", advisoryPrefix+">")
	})
	o := r.login("other")
	o.subscribe(Spec{Destination: topicNamed(advisoryPrefix + "Expired.>"), Prefetch: 10})
	for name, readable := range map[string]bool{"a.mine": true, "a.*": false, "a.mine,a.secret": false} {
		m := persistent(topicNamed("a.secret"), "x").With("content", "x")
		o.c.r.observe(Event{Kind: MessageExpired, Destination: topicNamed(name), Message: m})
		if _, shown := o.expect("")[0].Message.Attached.(*Event).Message.Property("content"); shown != readable {
			t.Errorf("the advisory of %s shows the content: %v, want %v", name, shown, readable)
		}
	}
}
