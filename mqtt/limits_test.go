package mqtt

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/limits"
	"github.com/quorate/quorate/mqtt/wire"
)

func serveLimited(t *testing.T, q limits.Quotas) string {
	_, address := serve(t, broker.Config{NoAdvisories: true, Limits: broker.Limits{Quotas: &q}}, Options{})
	return address
}

func TestRefusedChangeOfQoSKeepsTheSubscription(t *testing.T) {
	address := serveLimited(t, limits.Quotas{Durables: 1})
	member, _ := login(t, address, "member", func(c *wire.Connect) { c.Version = wire.V5 })
	member.subscribe(1, "$share/group/stored")
	p, _ := login(t, address, "device", lasting)
	p.subscribe(0, "live")
	if codes := p.subscribe(1, "live"); !slices.Equal(codes, []wire.Code{wire.SubscribeFailed}) {
		t.Fatalf("codes %v, want a refusal", codes)
	}
	sender, _ := login(t, address, "sender")
	sender.publish("live", "1")
	p.receive("live", "1")
}

func TestSubscriptionsOfOfflineSessionsAreLimited(t *testing.T) {
	address := serveLimited(t, limits.Quotas{Durables: 1})
	p, _ := login(t, address, "first", lasting)
	p.subscribe(0, "a")
	p.say(&wire.Disconnect{})
	p.wantEnd()
	second, _ := login(t, address, "second", lasting)
	if codes := second.subscribe(0, "b"); !slices.Equal(codes, []wire.Code{wire.SubscribeFailed}) {
		t.Fatalf("codes %v, want a refusal", codes)
	}
	p, _ = login(t, address, "first") // a clean session replaces the stored one
	p.settled()
	if codes := second.subscribe(0, "b"); !slices.Equal(codes, []wire.Code{0}) {
		t.Fatalf("codes %v, want QoS 0", codes)
	}
}

func TestStoredSessionResumesAtTheLimit(t *testing.T) {
	address := serveLimited(t, limits.Quotas{Consumers: 2})
	p, _ := login(t, address, "device", lasting)
	p.subscribe(0, "live")
	p.say(&wire.Disconnect{})
	p.wantEnd()
	other, _ := login(t, address, "other")
	other.subscribe(0, "a", "b")

	p, _ = login(t, address, "device", lasting)
	p.settled()
	other.publish("live", "1")
	p.receive("live", "1")
}
