package bridge

import (
	"strconv"

	"github.com/quorate/quorate/openwire/wire"
)

// A message keeps its identity on its way through a network, so that every broker detects a resend
// or a second route. This file has the exceptions. openwire/DESIGN.md explains them under "Identity".

// stompSession is the session id of the STOMP consumers of an ActiveMQ. MQTT subscribers and the
// connection consumers of application servers have it, too.
const stompSession = -1

// An audience says whether the consumers behind a demand use STOMP.
type audience uint8

const (
	unknownAudience audience = iota // no consumer is connected, or some are at a further broker
	noStomp
	someStomp
)

// audience classifies the consumers of the demand. flow.mu is held.
func (d *demand) audience() audience {
	a := noStomp
	if len(d.members) == 0 || len(d.durables) > 0 {
		a = unknownAudience
	}
	for id, p := range d.members {
		if len(p.info.BrokerPath) > 0 {
			a = unknownAudience
		} else if id.SessionID == stompSession {
			return someStomp
		}
	}
	return a
}

// toActiveMQ reports whether the flow forwards to a broker that is not a Quorate.
func (f *flow) toActiveMQ() bool { return f.to.Offered().ProviderName != "Quorate" }

// returns reports whether a message goes back to a broker that it has passed before.
func (f *flow) returns(m *wire.Message) bool { return contains(m.BrokerPath, f.toID.Value) }

// identify gives a message the identifier that it has at the receiving broker.
func (f *flow) identify(m *wire.Message, d *demand) error {
	if !f.toActiveMQ() {
		if f.returns(m) {
			m.MessageID = m.MessageID.Tagged("back " + strconv.Itoa(len(m.BrokerPath)))
		}
		return nil
	}
	// ActiveMQ forgets the identity of a message that a network subscription has consumed, so the
	// message can return with its original identifier.
	if m.MessageID = m.MessageID.Untagged(); m.MessageID.TextView == "" {
		return nil
	}
	f.mu.Lock()
	a := d.audience()
	f.mu.Unlock()
	if a == someStomp || a == unknownAudience && m.MessageID.IsCopy() {
		return m.ShowIdentity()
	}
	return nil
}
