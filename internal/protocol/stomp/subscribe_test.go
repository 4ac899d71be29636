package stomp

import (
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
