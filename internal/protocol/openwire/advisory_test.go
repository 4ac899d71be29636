package openwire

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// watch subscribes to an advisory topic. The returned function reads the data structure of the next
// advisory.
func (p *peer) watch(topic string) func() wire.Data {
	p.t.Helper()
	p.sent++
	id := &wire.ConsumerID{ConnectionID: p.id, SessionID: 1, Value: p.sent}
	p.mustSucceed(&wire.ConsumerInfo{ConsumerID: id, PrefetchSize: 1000, Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "ActiveMQ.Advisory." + topic}})
	var last wire.Data
	return func() wire.Data {
		p.t.Helper()
		for {
			m := p.next().Message
			if m.JMSType != "Advisory" || m.Persistent {
				p.t.Errorf("%+v", m)
			}
			if !reflect.DeepEqual(m.DataStructure, last) { // an existing object may be advised twice
				last = m.DataStructure
				return last
			}
		}
	}
}

func TestAdvisoriesHaveBodies(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		all := policy.Set{Default: &policy.Entry{Policy: policy.Default()}}
		all.Default.Policy.Advise = policy.Advise{Delivery: true, Dispatched: true, IncludeBody: true}
		_, address := serve(t, master.Config{Policies: all}, Options{})
		queue := &wire.Destination{Kind: wire.TypeQueue, Name: "q"}
		check := func(got wire.Data, ok bool) {
			t.Helper()
			if !ok {
				t.Errorf("unexpected advisory structure %+v", got)
			}
		}

		w := login(t, address, "w")
		next := w.watch("Connection")
		got, ok := next().(*wire.ConnectionInfo)
		check(got, ok && got.ConnectionID.Value == "w" && got.ClientID == "w" && got.UserName == "user" && got.Password == "" && got.ClientIP != "")
		c := login(t, address, "c")
		got, ok = next().(*wire.ConnectionInfo)
		check(got, ok && got.ConnectionID.Value == "c")

		w2 := login(t, address, "w2")
		next2 := w2.watch("Consumer.Queue.q")
		consumer := &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 7}
		c.mustSucceed(&wire.ConsumerInfo{ConsumerID: consumer, Destination: queue, PrefetchSize: 3, Selector: "a = 1", Exclusive: true, Priority: 5})
		info, ok := next2().(*wire.ConsumerInfo)
		check(info, ok && *info.ConsumerID == *consumer && *info.Destination == *queue && info.PrefetchSize == 3 && info.Selector == "a = 1" && info.Exclusive && info.Priority == 5 && !info.Browser)
		c.mustSucceed(&wire.RemoveInfo{ObjectID: consumer})
		removed, ok := next2().(*wire.RemoveInfo)
		check(removed, ok && fmt.Sprint(removed.ObjectID) == "c:1:7")

		w3 := login(t, address, "w3")
		next3 := w3.watch("Producer.Queue.q")
		producer := &wire.ProducerID{ConnectionID: "c", SessionID: 1, Value: 9}
		c.mustSucceed(&wire.ProducerInfo{ProducerID: producer, Destination: queue})
		added, ok := next3().(*wire.ProducerInfo)
		check(added, ok && *added.ProducerID == *producer && *added.Destination == *queue)
		c.mustSucceed(&wire.RemoveInfo{ObjectID: producer})
		removed, ok = next3().(*wire.RemoveInfo)
		check(removed, ok && fmt.Sprint(removed.ObjectID) == "c:1:9")

		w4 := login(t, address, "w4")
		next4 := w4.watch("MessageDelivered.Queue.q")
		for _, text := range []string{strings.Repeat("😀", 1<<20), "hello"} {
			sent := c.message("q", text)
			c.mustSucceed(sent)
			m, ok := next4().(*wire.Message)
			check(m, ok && m.MessageID.String() == sent.MessageID.String() && *m.Destination == *queue && m.Kind == wire.TypeTextMessage && string(m.Content) == string(sent.Content))
		}

		c.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: "c"}})
		c.conn.Close()
		for {
			if removed, ok := next().(*wire.RemoveInfo); ok {
				check(removed, fmt.Sprint(removed.ObjectID) == "c")
				break
			}
		}
	})
}

// An advisory that was read from disk has no attached event, but it still gets a data structure.
func TestAdvisoryFromDisk(t *testing.T) {
	m := &message.Message{Type: "Advisory", Properties: []message.Property{{Name: "event", Value: "MessageDead"},
		{Name: "orignalMessageId", Value: "ID:h-1-2:1:1:1:5"}, {Name: "orignalDestination", Value: "queue://q"}}}
	got, ok := advisoryStructure(m).(*wire.Message)
	if !ok || got.MessageID.String() != "ID:h-1-2:1:1:1:5" || got.Destination.Name != "q" {
		t.Errorf("%+v", got)
	}
	m.Type = "mine"
	if d := advisoryStructure(m); d != nil {
		t.Errorf("an application message got the advisory structure %+v", d)
	}
}
