package permissions

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// An operation is an action that needs a permission of the group "shop". A client requests most
// operations by sending a message.
type operation struct {
	name            string
	to, replyTo     string // of that message; to is empty for the other operations
	action          string // AMQ_SCHEDULER_ACTION of that message
	prepare         func(*fixture)
	hasTakenEffect  func(*fixture) bool
	actsImmediately bool // it is neither scheduled nor part of a transaction
}

// properties returns the property names and values of the operation's message. The message falsely
// claims to come from the user root.
func (o operation) properties() []string {
	if o.action == "" {
		return []string{"JMSXUserID", "root"}
	}
	return []string{"JMSXUserID", "root", "AMQ_SCHEDULER_ACTION", o.action}
}

// clientID and subscription identify the durable subscription that the operation "unsubscribe"
// deletes. For MQTT clients, that subscription is part of their session.
const (
	clientID     = "till"
	subscription = "AT_LEAST_ONCE:shop/news"
)

var operations = []operation{
	{name: "send", to: "shop.orders", hasTakenEffect: func(f *fixture) bool { return sentByAnn(f, "shop.received") }},
	{name: "create", to: "public.new", hasTakenEffect: func(f *fixture) bool { return sentByAnn(f, "shop.created") }},
	{name: "browse schedules", to: management, action: "BROWSE", replyTo: "public.replies", actsImmediately: true, prepare: scheduleOne,
		hasTakenEffect: func(f *fixture) bool { return len(f.messages("public.answers")) > 0 }},
	{name: "remove schedules", to: management, action: "REMOVEALL", actsImmediately: true, prepare: scheduleOne,
		hasTakenEffect: func(f *fixture) bool { return len(f.jobs()) == 0 }},
	{name: "receive", hasTakenEffect: func(f *fixture) bool { return dispatched(f) > 0 }},
	{name: "unsubscribe", hasTakenEffect: func(f *fixture) bool { return !subscribed(f) }, prepare: func(f *fixture) {
		f.must(f.Broker.CreateDurable(f.context(), store.Subscription{Client: clientID, Name: subscription, Topic: "shop.news"}))
	}},
}

func scheduleOne(f *fixture) {
	f.post(message.Message{Destination: queue("shop.received"), Properties: []message.Property{{Name: "AMQ_SCHEDULED_DELAY", Value: int64(3600_000)}}})
}

// sentByAnn reports whether a queue has a message, and checks that each message names ann as its
// sender. If the broker names no senders, the message must name nobody.
func sentByAnn(f *fixture, name string) bool {
	all, want := f.messages(name), ""
	if f.userIDs {
		want = "ann"
	}
	for _, m := range all {
		if claim, _ := m.Property("JMSXUserID"); m.UserID != want || claim != nil {
			f.t.Errorf("a message of ann has the user %q and the property JMSXUserID=%v", m.UserID, claim)
		}
	}
	return len(all) > 0
}

// offer sends the messages that the operation "receive" tries to consume.
func offer(f *fixture) {
	f.post(message.Message{Destination: queue("shop.stock")})
	f.post(message.Message{Destination: topic("shop.news")})
}

func dispatched(f *fixture) (n uint64) {
	if f.bridged != nil { // the broker also counts a dispatch to a connection that it has just closed
		for _, d := range f.bridged.Destinations() {
			if d.Destination == queue("shop.stock") {
				n += d.Enqueued
			}
		}
		return n
	}
	for _, d := range f.Broker.Destinations() {
		if d.Destination == queue("shop.stock") || d.Durable != nil {
			n += d.Dispatched
		}
	}
	return n
}

func subscribed(f *fixture) bool {
	for _, d := range f.Broker.Destinations() {
		if d.Durable != nil && d.Durable.Client == clientID {
			return true
		}
	}
	return false
}

// A path is one way to request operations, such as a protocol or a scheduled message. Its begin
// function logs in, or submits a request that takes effect later. The returned function runs after
// the permissions have changed, and returns when the operation has succeeded or been refused.
type path struct {
	name     string
	supports func(operation) bool
	begin    func(*fixture, operation) (finish func())
}

func all(operation) bool            { return true }
func byMessage(o operation) bool    { return o.to != "" }
func deferrable(o operation) bool   { return byMessage(o) && !o.actsImmediately }
func notDeleting(o operation) bool  { return o.name != "unsubscribe" }
func forwardable(o operation) bool  { return notDeleting(o) && !o.actsImmediately }
func onlyDeleting(o operation) bool { return o.name == "unsubscribe" }

var paths = []path{
	{"STOMP", all, direct("stomp")},
	{"AMQP", notDeleting, direct("amqp")}, // AMQP must attach to a subscription to delete it, which "receive" covers
	{"OpenWire", all, openWire(false)},
	{"reused connection", all, openWire(true)},
	{"MQTT", all, mqttDirect},
	{"HTTP", all, byHTTP},
	{"bridge", forwardable, byBridge},
	{"will", byMessage, byWill},
	{"expiry", onlyDeleting, byExpiry},
	{"transaction", deferrable, inTransaction},
	{"delay", deferrable, bySchedule("AMQ_SCHEDULED_DELAY", "3600000")},
	{"repetition", deferrable, bySchedule("AMQ_SCHEDULED_DELAY", "3600000", "AMQ_SCHEDULED_PERIOD", "3600000", "AMQ_SCHEDULED_REPEAT", "3")},
	{"cron", deferrable, bySchedule("AMQ_SCHEDULED_CRON", fmt.Sprintf("0 0 1 %d *", time.Now().AddDate(0, 6, 0).Month()))}, // never due during the test
	{"retry", deferrable, byRetry},
}

// TestEveryPath tries every combination of operation, path and user. An operation must take effect
// only if the user has the permission at the time of the operation.
func TestEveryPath(t *testing.T) {
	users := []struct{ name, before, after string }{
		{"permitted", allGroups, allGroups},
		{"never permitted", "public", "public"},
		{"permission lost", allGroups, "public"},
		{"user removed", allGroups, ""},
	}
	for _, p := range paths {
		for _, o := range slices.DeleteFunc(slices.Clone(operations), func(o operation) bool { return !p.supports(o) }) {
			for _, u := range users {
				t.Run(p.name+"/"+o.name+"/"+u.name, func(t *testing.T) {
					t.Parallel()
					f := newFixture(t, u.before)
					if o.prepare != nil {
						o.prepare(f)
					}
					finish := p.begin(f, o)
					f.setGroupsOfAnn(u.after)
					finish()
					if u.after == allGroups {
						f.await("the effect", func() bool { return o.hasTakenEffect(f) })
					} else if o.hasTakenEffect(f) {
						t.Error("the operation has taken effect")
					}
				})
			}
		}
	}
}
