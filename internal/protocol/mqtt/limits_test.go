package mqtt

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func serveLimited(t *testing.T, q limits.Quotas) string {
	_, address := serve(t, master.Config{NoAdvisories: true, Limits: master.Limits{Quotas: &q}}, Options{})
	return address
}

func TestRefusedChangeOfQoSKeepsTheSubscription(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address := serveLimited(t, limits.Quotas{Durables: 1})
		member, _ := login(t, address, "member", func(c *wire.Connect) { c.Version = wire.V5 })
		member.subscribe(1, "$share/group/stored")
		p, _ := login(t, address, "device", keepSession)
		p.subscribe(0, "live")
		if codes := p.subscribe(1, "live"); !slices.Equal(codes, []wire.Code{wire.SubscribeFailed}) {
			t.Fatalf("codes %v, want a refusal", codes)
		}
		sender, _ := login(t, address, "sender")
		sender.publish("live", "1")
		p.receive("live", "1")
	})
}

func TestSubscriptionsOfOfflineSessionsAreLimited(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address := serveLimited(t, limits.Quotas{Durables: 1})
		p, _ := login(t, address, "first", keepSession)
		p.subscribe(0, "a")
		p.send(&wire.Disconnect{})
		p.wantEnd()
		second, _ := login(t, address, "second", keepSession)
		if codes := second.subscribe(0, "b"); !slices.Equal(codes, []wire.Code{wire.SubscribeFailed}) {
			t.Fatalf("codes %v, want a refusal", codes)
		}
		p, _ = login(t, address, "first") // a clean session replaces the stored one
		p.sync()
		if codes := second.subscribe(0, "b"); !slices.Equal(codes, []wire.Code{0}) {
			t.Fatalf("codes %v, want QoS 0", codes)
		}
	})
}

// MQTT 3.1 has no failure code, so a SUBACK would promise messages that never arrive.
func TestRefusedSubscriptionEndsAnMQTT31Connection(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address, v31 := serveLimited(t, limits.Quotas{Durables: 1}), func(c *wire.Connect) { c.Version = wire.V31 }
		p, _ := login(t, address, "device", keepSession, v31)
		p.send(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "a", QoS: 1}, {Topic: "b", QoS: 1}}})
		p.wantEnd()
		sender, _ := login(t, address, "sender")
		sender.publish("a", "1")
		p, _ = login(t, address, "device", keepSession, v31)
		p.receive("a", "1")
	})
}

func TestStoredSessionResumesAtTheLimit(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address := serveLimited(t, limits.Quotas{Consumers: 2})
		p, _ := login(t, address, "device", keepSession)
		p.subscribe(0, "live")
		p.send(&wire.Disconnect{})
		p.wantEnd()
		other, _ := login(t, address, "other")
		other.subscribe(0, "a", "b")

		p, _ = login(t, address, "device", keepSession)
		p.sync()
		other.publish("live", "1")
		p.receive("live", "1")
	})
}

func TestStoredSessionsAreLimitedInBytes(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		memory := budget.NewOfSize(limits.BaseMemory, 8<<20)
		_, address := serve(t, master.Config{NoAdvisories: true, Limits: master.Limits{Budget: memory}}, Options{})
		p, _ := login(t, address, "device", mqtt5(60))
		for i := range 20 {
			p.subscribe(0, fmt.Sprint(i, strings.Repeat("x", 10_000)))
		}
		memory.Account(budget.Requests).Force(memory.Size() * 9 / 8)
		for _, filter := range []string{"plain", "$share/group/t"} {
			if codes := p.subscribe(1, filter); !slices.Equal(codes, []wire.Code{wire.QuotaExceeded}) {
				t.Errorf("%s: codes %v, want a refusal", filter, codes)
			}
		}
		if code := connackCode(t, address, "new"); code != wire.QuotaExceeded {
			t.Errorf("a new stored session gets code %#x", code)
		}
		login(t, address, "not stored", mqtt5(0))
		if _, ack := login(t, address, "device", mqtt5(60)); !ack.Present {
			t.Error("the stored session is gone")
		}
	})
}

// connackCode connects with a persistent MQTT 5 session and returns the reason code of the CONNACK.
func connackCode(t *testing.T, address, client string) wire.Code {
	t.Helper()
	c := &wire.Connect{ClientID: client}
	mqtt5(60)(c)
	p := dial(t, address, c.Version)
	p.send(c)
	return want[*wire.Connack](p).Code
}

// Subscriptions with QoS 0 do not count toward a user's quota while their session is offline. They
// count again when the session is resumed.
func TestResumedSessionsCountForTheirUser(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address := serveLimited(t, limits.Quotas{UserSubscriptions: limits.PerUser{Default: 3}})
		leave := func(p *peer) {
			p.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
			p.wantEnd()
		}
		for i := range 2 {
			p, _ := login(t, address, fmt.Sprint("device", i), mqtt5(60))
			if codes := p.subscribe(0, "a", "b"); !slices.Equal(codes, []wire.Code{0, 0}) {
				t.Fatalf("codes %v", codes)
			}
			leave(p)
		}
		first, _ := login(t, address, "device0", mqtt5(60))
		if codes := first.subscribe(0, "c"); !slices.Equal(codes, []wire.Code{0}) {
			t.Fatalf("the third subscription gets %v", codes)
		}
		if code := connackCode(t, address, "device1"); code != wire.QuotaExceeded {
			t.Fatalf("a session beyond the limit gets code %#x", code)
		}
		leave(first)
		second, ack := login(t, address, "device1", mqtt5(60))
		if second.sync(); !ack.Present {
			t.Fatal("the refused session is gone")
		}
		sender, _ := login(t, address, "sender")
		sender.publish("b", "1")
		second.receive("b", "1")
	})
}

func TestLimitAtLoginIsLogged(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		serve := func(ctx context.Context, conn net.Conn, b broker.Broker) { _ = Serve(ctx, conn, b, Options{}) }
		solo.WantLoggedLimit(t, serve, func(address, client string) {
			p := dial(t, address, wire.V311)
			p.send(&wire.Connect{Version: wire.V311, ClientID: client, Clean: true})
			want[*wire.Connack](p)
		})
	})
}
