package openwire

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestRedeliveryDelayAfterFailover checks that a message flagged as redelivered by a failover has
// the redeliveryDelay property. Without the property, a Java client whose policy allows no
// redelivery dead-letters the message.
func TestRedeliveryDelayAfterFailover(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, p := sendAndReconnect(t, "1")
		p.consume("q", 1, 1)
		all, err := wire.DecodeMap(p.receive("1+1")[0].Message.Properties)
		if err != nil || len(all) != 1 || all[0].Name != "redeliveryDelay" {
			t.Errorf("got properties %v, %v, want only redeliveryDelay", all, err)
		}
	})
}

func TestOverflowedExpirationNeverExpires(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		m := p.message("q", "1")
		m.Expiration = time.Now().UnixMilli() + (1<<63 - 1)
		p.mustSucceed(m)
		p.send("q", "2")
		p.consume("q", 1, 10)
		p.receive("1", "2")
	})
}

func TestUndecodableReplyDestinationIsOmitted(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.consume("q", 1, 10)
		for name, kept := range map[string]bool{"x?a=%": false, " ": false, "\x01": false, "a,temp-queue://": false, "x?a=1": true, "100%": true, "a,topic://b": true} {
			m := p.message("q", name)
			m.ReplyTo = &wire.Destination{Kind: wire.TypeQueue, Name: name}
			p.mustSucceed(m)
			if got := p.receive(name)[0].Message.ReplyTo; (got != nil) != kept {
				t.Errorf("%q arrives as %v", name, got)
			}
		}
	})
}

func TestUndecodableDestinationIsEscaped(t *testing.T) {
	for name, escaped := range map[string]string{"s?a=100%": "s%3Fa%3D100%25", "\x01": "%01", "s.100%": "s.100%", "s?100%": "s?100%"} {
		to := message.Destination{Kind: message.Topic, Name: name}
		m := &message.Message{ID: "ID:c:1:1:1", Destination: to, Original: to, Type: "Advisory"}
		for quorateClient, want := range map[bool]string{false: escaped, true: name} {
			o := outgoing{quorateClient: quorateClient, embedded: true}
			sent := o.dispatch(&consumer{}, &broker.Delivery{Message: m.With("event", "DestinationAdded").With("orignalDestination", to.String()), Destination: to}, 0)
			about := sent.Message.DataStructure.(*wire.DestinationInfo)
			for i, got := range []*wire.Destination{sent.Destination, sent.Message.Destination, sent.Message.OriginalDestination, about.Destination} {
				if got.Name != want {
					t.Errorf("destination %d is %q, want %q", i, got.Name, want)
				}
			}
		}
	}
}

// A Java client would keep the last value, whereas selectors have read the first.
func TestRepeatedPropertyHasItsFirstValue(t *testing.T) {
	var o outgoing
	o.setProperties(&message.Message{Properties: []message.Property{{Name: "a", Value: "1"}, {Name: "a", Value: "2"}}}, &broker.Delivery{})
	if got, err := wire.DecodeMap(o.message.Properties); err != nil || len(got) != 1 || got[0].Value != "1" {
		t.Errorf("got %v, %v", got, err)
	}
}
