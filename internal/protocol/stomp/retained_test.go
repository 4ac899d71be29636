package stomp

import (
	"context"
	"net"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A new durable subscription receives what a transaction has retained through a composite topic,
// and then the backlog of another subscription.
func TestRetroactiveDurableAfterChangeOfMaster(t *testing.T) {
	for name, change := range map[string]func(*solo.Node){"failover": (*solo.Node).Crash, "transfer": (*solo.Node).Transfer} {
		solo.Run(t, name, func(t *testing.T) {
			var cfg master.Config
			cfg.Virtual.Composites = []policy.Composite{{Destination: message.Destination{Kind: message.Topic, Name: "in"}, ForwardOnly: true,
				Forward: []policy.Forward{{Destination: message.Destination{Kind: message.Topic, Name: "t.b"}}}}}
			h := &testServer{t: t, log: solo.Start(t, cfg)}
			h.address = h.log.Serve(func(ctx context.Context, conn net.Conn) {
				_ = Serve(ctx, conn, h.log.Clients(), Options{IDPrefix: "ID:test"}) // the test checks only the client's view
			})
			c := h.login("client-id:old")
			request := func(frame string) {
				c.send(frame)
				c.want("RECEIPT")
			}
			request("SUBSCRIBE\nid:1\ndestination:/topic/t.a\nactivemq.subscriptionName:d\nreceipt:r\n\n^@")
			request("DISCONNECT\nreceipt:r\n\n^@")
			c = h.login()
			request("BEGIN\ntransaction:x\nreceipt:r\n\n^@")
			request("SEND\ndestination:/topic/in\ntransaction:x\nActiveMQ.Retain:true\nreceipt:r\n\nretained^@")
			request("SEND\ndestination:/topic/t.a\ntransaction:x\npersistent:true\nreceipt:r\n\nbacklog^@")
			request("COMMIT\ntransaction:x\nreceipt:r\n\n^@")
			request("DISCONNECT\nreceipt:r\n\n^@")
			change(h.log)
			c = h.login("client-id:new")
			c.send("SUBSCRIBE\nid:1\ndestination:/topic/t.*\nactivemq.subscriptionName:d\nactivemq.retroactive:true\n\n^@")
			for _, want := range []string{"retained", "backlog"} {
				if f := c.want("MESSAGE"); string(f.Body) != want || f.Value("ActiveMQ.Retain") != "" {
					t.Errorf("got %s, want %s without ActiveMQ.Retain", print(f), want)
				}
			}
		})
	}
}

func TestRetainedThroughCompositeQueue(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		var cfg master.Config
		cfg.Virtual.Composites = []policy.Composite{{Destination: message.Destination{Kind: message.Queue, Name: "in"}, ForwardOnly: true,
			Forward: []policy.Forward{{Destination: message.Destination{Kind: message.Topic, Name: "t.a,t.b"}}}}}
		h := &testServer{t: t, log: solo.Start(t, cfg)}
		h.address = h.log.Serve(func(ctx context.Context, conn net.Conn) {
			_ = Serve(ctx, conn, h.log.Clients(), Options{IDPrefix: "ID:test"}) // the test checks only the client's view
		})
		c := h.login()
		c.send("SEND\ndestination:/queue/in\nActiveMQ.Retain:true\nreceipt:r\n\nretained^@")
		c.want("RECEIPT")
		h.log.Crash()
		c = h.login("client-id:new")
		c.send("SUBSCRIBE\nid:1\ndestination:/topic/t.*\nactivemq.subscriptionName:d\nactivemq.retroactive:true\n\n^@")
		c.send("SEND\ndestination:/topic/t.a\n\nlive^@")
		for _, want := range []string{"retained", "live"} {
			if f := c.want("MESSAGE"); string(f.Body) != want || f.Value("ActiveMQ.Retain") != "" {
				t.Errorf("got %s, want %s without ActiveMQ.Retain", print(f), want)
			}
		}
	})
}
