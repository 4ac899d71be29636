package openwire

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// consumeTemporary creates a temporary destination with a consumer.
func (p *peer) consumeTemporary(kind wire.Type) (*wire.Destination, *wire.ConsumerID) {
	d, id := &wire.Destination{Kind: kind, Name: p.id + ":1"}, &wire.ConsumerID{ConnectionID: p.id, SessionID: 1, Value: 1}
	p.mustSucceed(&wire.DestinationInfo{OperationType: wire.AddDestination, Destination: d})
	p.mustSucceed(&wire.ConsumerInfo{ConsumerID: id, Destination: d, PrefetchSize: 2})
	return d, id
}

func (p *peer) messageTo(d *wire.Destination, text string) *wire.Message {
	m := p.message("", text)
	m.Destination = d
	return m
}

func TestDeleteTemporaryDestinationWithConsumer(t *testing.T) {
	for _, kind := range []wire.Type{wire.TypeTempQueue, wire.TypeTempTopic} {
		solo.Run(t, kind.String(), func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			p, other := login(t, address, "c"), login(t, address, "other")
			d, id := p.consumeTemporary(kind)
			for _, text := range []string{"acknowledged", "delivered", "waiting"} {
				other.mustSucceed(other.messageTo(d, text))
			}
			got := p.receive("acknowledged", "delivered")
			other.mustFail(&wire.DestinationInfo{OperationType: wire.RemoveDestination, Destination: d})
			p.mustSucceed(&wire.DestinationInfo{OperationType: wire.RemoveDestination, Destination: d})
			other.mustFail(other.messageTo(d, "late"))
			p.mustSucceed(ack(wire.AckStandard, got[0]))
			p.mustSucceed(&wire.RemoveInfo{ObjectID: id})
			p.mustSucceed(p.removeInfo())
		})
	}
}

func TestPersistentMessageOfTemporaryQueueBecomesDeadLetter(t *testing.T) {
	onlyPersistent := policy.Default()
	onlyPersistent.DeadLetter.ProcessNonPersistent = policy.KeepNone
	for name, c := range map[string]struct {
		settings policy.Policy
		want     []string
	}{
		"default":         {policy.Default(), []string{"non-persistent", "persistent"}},
		"only persistent": {onlyPersistent, []string{"persistent"}},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{Policies: policy.Set{Default: &policy.Entry{Policy: c.settings}}}, Options{})
			p := login(t, address, "c")
			d, _ := p.consumeTemporary(wire.TypeTempQueue)
			for _, text := range []string{"non-persistent", "persistent"} {
				m := p.messageTo(d, text)
				m.Persistent = text == "persistent"
				p.mustSucceed(m)
				p.mustSucceed(ack(wire.AckPoison, p.receive(text)...))
			}
			p.consume("ActiveMQ.DLQ", 2, 10)
			p.receive(c.want...)
		})
	}
}
