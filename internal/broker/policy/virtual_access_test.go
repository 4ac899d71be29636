package policy

import (
	"reflect"
	"testing"

	"github.com/quorate/quorate/internal/security/access"
)

// shopGuard grants the group shop all permissions on a queue pattern, and read on a topic pattern.
func shopGuard(queues, topics string) *access.Guard {
	users, shop := access.NewUsers(), []string{"shop"}
	users.Add("sam", "secret", "shop")
	return &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{
		{Kind: access.Queue, Pattern: queues, Read: shop, Admin: shop, At: "line 1"},
		{Kind: access.Topic, Pattern: topics, Read: shop},
	}}}
}

func TestUncoveredTopic(t *testing.T) {
	usual := VirtualTopic{Name: "V.>", Prefix: "C.*."}
	for _, c := range []struct {
		rule                      VirtualTopic
		entry, reads, queue, want string
	}{
		{usual, "C.shop.>", "V.Orders", "C.shop.V.Orders", ""},
		{usual, "C.shop.>", "V.Orders", "C.shop.V.Pay", "V.Pay"},
		{usual, "C.shop.>", "V.Orders", "C.shop.Other", ""},
		{usual, "C.shop.>", "V.Orders", "C.shop.V.*", "V.*"},
		{usual, "C.shop.>", "V.Orders", "C.shop.*.Pay", "V.Pay"},
		{usual, "C.shop.>", "V.Orders", "C.shop.>", "V.>"},
		{usual, "C.shop.>", "V.*", "C.shop.V.>", "V.>"},
		{usual, "C.shop.>", "V.>", "C.shop.>", ""},
		{usual, ">", "none", "C.>", "V.>"},
		{usual, ">", "none", "C.*.V.Pay", "V.Pay"},
		{usual, "C.shop.*.*", "none", "C.shop.V.Pay", "V.Pay"},
		{usual, "C.shop.V.Pay", "none", "C.shop.V.Pay", ""},
		{usual, "C.shop.V.Pay", "none", "C.shop.V.*", "V.*"},
		{usual, "C.*.V.>", "none", "C.shop.V.Pay", ""},
		{usual, ">", ">", "C.id:AT_LEAST_ONCE.V.>", ""}, // the names of MQTT sessions
		{usual, "C.>", "V.>", "C.id:AT_LEAST_ONCE.V..a.*", ""},
		{usual, "C.>", "V.a.>", "C.id:AT_LEAST_ONCE.V.a.>", ""},
		{usual, "C.>", "V.*.b", "C.id:AT_LEAST_ONCE.V.*.b", ""},
		{VirtualTopic{Name: ">", Prefix: "C.*."}, "C.shop.>", "none", "C.shop.Pay", "Pay"},
		{VirtualTopic{Name: "A.>,V.>", Prefix: "C.*."}, "C.shop.>", "A.>", "C.shop.>", "V.>"},
		{VirtualTopic{Name: "V.>"}, ">", "none", "V.Pay", "V.Pay"},
		{VirtualTopic{Name: "V.>", Prefix: "C.*.Q_"}, "C.shop.>", "none", "C.shop.Q_V.Pay", "V.Pay"},
		{VirtualTopic{Name: "V.>", Prefix: "C.", Postfix: "_Q"}, "C.>", "none", "C.V.Pay_Q", "V.Pay"},
		{VirtualTopic{Name: "V.>", Prefix: "C.", Postfix: ".*"}, "C.>", "V.Pay.shop", "C.V.Pay.shop", "V.Pay"},
		{VirtualTopic{Name: "V.>", Prefix: "C.", Postfix: ".*"}, "C.*.*.shop", "none", "C.V.Pay.shop", "V.Pay"},
		{VirtualTopic{Name: "V.>", Prefix: "C.", Postfix: ".*"}, "C.>", "V.Pay.Q.>", "C.V.Pay.Q.>", "V.Pay"},
	} {
		v, g := Virtual{Topics: []VirtualTopic{c.rule}}, shopGuard(c.entry, c.reads)
		if got := v.UncoveredTopic(g.Permissions, g.Login.Find("sam"), c.queue); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestUncoveredEntries(t *testing.T) {
	v, g := Virtual{Topics: []VirtualTopic{DefaultVirtualTopic()}}, shopGuard("Consumer.shop.>", "VirtualTopic.Orders")
	g.Permissions.Entries[0].Admin = []string{"shop", "remote"}
	want := []UncoveredEntry{{At: "line 1", Queues: "Consumer.shop.VirtualTopic.>", Users: []string{"group remote", "sam"}}}
	if got := v.UncoveredEntries(g); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for queues, topics := range map[string]string{">": ">", "orders.>": "none", "Consumer.shop.VirtualTopic.Orders": "none"} {
		if got := v.UncoveredEntries(shopGuard(queues, topics)); got != nil {
			t.Errorf("%s with the topics %s: got %+v", queues, topics, got)
		}
	}
}
