package stomp

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestDurableKeepsTheDefinitionOfActiveMQ(t *testing.T) {
	const literal = "no_convert_string_expressions:n IS NULL" // STOMP stores it unchanged, as ActiveMQ stores any activemq.selector
	for _, c := range []struct{ name, stored, resumed, want string }{
		{"selector option", "", "?consumer.selector=n='2'", "backlog"},
		{"noLocal option", "", "?consumer.noLocal=true", "backlog"},
		{"two selectors", "\nselector:" + literal, "\nselector:n='2'\nactivemq.selector:" + literal, "backlog"},
		{"same option", "?consumer.selector=JMSPriority=4", "?consumer.selector=JMSPriority=4", "backlog"},
		{"changed option", "?consumer.selector=JMSPriority=4", "?consumer.selector=n='2'", "selected"},
		{"new selector header", "", "\nselector:n='2'", "selected"},
		{"new noLocal header", "", "\nactivemq.noLocal:true", "live"},
	} {
		solo.Run(t, c.name, func(t *testing.T) {
			h := newTestServer(t, master.Limits{}, nil)
			request := func(p *peer, head, body string) {
				p.send(head + "\nreceipt:r\n\n" + body + "^@")
				p.want("RECEIPT")
			}
			const subscribe, send = "SUBSCRIBE\nid:1\nactivemq.subscriptionName:d\ndestination:/topic/t", "SEND\ndestination:/topic/t\npersistent:true"
			producer, consumer := h.login(), h.login("client-id:c")
			request(consumer, subscribe+c.stored, "")
			request(consumer, "DISCONNECT", "")
			request(producer, send, "backlog")
			consumer = h.login("client-id:c")
			request(consumer, subscribe+c.resumed, "")
			request(producer, send, "live")
			request(producer, send+"\nn:2", "selected")
			if f := consumer.want("MESSAGE"); string(f.Body) != c.want {
				t.Errorf("got %s, want %s", print(f), c.want)
			}
		})
	}
}

// ActiveMQ ignores these headers, or does not apply them to such a destination.
func TestHeadersWithoutEffectAreAccepted(t *testing.T) {
	for _, c := range []struct{ login, header, destinations string }{
		{"client-id:c", "activemq.subcriptionName:c", "/queue/q /topic/a /topic/b"},
		{"", "activemq.subcriptionName:c", "/queue/q /topic/a"},
		{"client-id:c", "durable-subscription-name:d", "/queue/q /temp-topic/a"},
		{"", "durable-subscription-name:d", "/topic/a"},
		{"", "activemq.retroactive:true\nactivemq.maximumPendingMessageLimit:1\nactivemq.dispatchAsync:false", "/queue/q"},
		{"", "activemq.exclusive:true\nactivemq.priority:5", "/topic/a"},
	} {
		solo.Run(t, c.login+" "+c.header, func(t *testing.T) {
			h := newTestServer(t, master.Limits{}, nil)
			p := h.login(strings.Fields(c.login)...)
			for to := range strings.FieldsSeq(c.destinations) {
				p.send("SUBSCRIBE\nid:" + to + "\ndestination:" + to + "\n" + c.header + "\nreceipt:r\n\n^@")
				p.want("RECEIPT")
				p.send("SEND\ndestination:" + to + "\n\ntext^@")
				p.want("MESSAGE")
			}
			for to := range strings.FieldsSeq(c.destinations) {
				p.send("UNSUBSCRIBE\nid:" + to + "\n" + c.header + "\nreceipt:r\n\n^@")
				p.want("RECEIPT")
			}
		})
	}
}

func TestSenderKeepsItsOriginalDestination(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p := newTestServer(t, master.Limits{}, nil).login()
		p.send("SUBSCRIBE\nid:1\ndestination:/queue/parked\n\n^@")
		for to, want := range map[string]string{"/queue/parked": "/queue/orders", "/queue/parked,/queue/b": "/queue/parked,/queue/b"} {
			p.send("SEND\ndestination:" + to + "\noriginal-destination:/queue/orders\nbrowser:Firefox\n\n^@")
			if f := p.want("MESSAGE"); f.Value("original-destination") != want || f.Value("browser") != "Firefox" {
				t.Errorf("got %s, want the original destination %s", print(f), want)
			}
		}
	})
}
