package bridge

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// A message keeps its identity throughout a network of brokers, so that every broker can detect a
// copy that was resent or that arrived by a second route. This file implements the exceptions,
// which internal/protocol/openwire/DESIGN.md explains.

// stompSession is the session ID that ActiveMQ assigns to STOMP consumers. MQTT subscribers and the
// connection consumers of application servers use it too.
const stompSession = -1

// An audience says whether the consumers behind a demand use STOMP.
type audience uint8

const (
	unknownAudience audience = iota // no consumer is connected, or some are at a more distant broker
	noStomp
	someStomp
)

// audience classifies the consumers of the demand. flow.mu is held.
func (d *demand) audience() audience {
	a := noStomp
	if len(d.members) == 0 || len(d.durables) > 0 {
		a = unknownAudience
	}
	for p := range d.allMembers() {
		if len(p.info.BrokerPath) > 0 {
			a = unknownAudience
		} else if p.info.ConsumerID.SessionID == stompSession && !isListed(p.info) {
			return someStomp
		}
	}
	return a
}

// toActiveMQ reports whether the target broker is not Quorate.
func (f *flow) toActiveMQ() bool { return !isQuorate(f.to) }

// returns reports whether a message is returning to a broker that it has already passed.
func (f *flow) returns(m *wire.Message) bool { return contains(m.BrokerPath, f.toID.Value) }

// recoveredSender returns the Sender of a message at the target. A restored source repeats messages whose first copy the
// target may have passed back to it, or on to another restored broker. With another Sender, the target flags the
// repetition instead of dropping it. A new topic message that the source only relays keeps its Sender, so that the
// target still drops its copy from another route.
func (f *flow) recoveredSender(m *wire.Message, to wire.Destination) string {
	sender, recovery := m.Sender(), networkProperty(f.from.Broker(), "quorateRecovery=")
	if recovery == "" || isTopic(to) && isNewlyRelayed(m) {
		return sender
	}
	sender, orphaned := strings.CutSuffix(sender, message.OrphanMark)
	if sender = fmt.Sprintf("%.8x", sha256.Sum256([]byte(recovery+sender))); orphaned {
		sender += message.OrphanMark
	}
	return sender
}

// isNewlyRelayed reports whether the source has got a message from another broker, and delivers it for the first time.
func isNewlyRelayed(m *wire.Message) bool {
	return len(m.BrokerPath) > 0 && m.RedeliveryCounter == 0 && !deferredProperty.Match(m.Properties)
}

// deferredProperty matches the encoded properties of a dead letter or a scheduled message, which a restored broker creates again.
var deferredProperty = regexp.MustCompile(deadLetterProperty.String() + "|scheduledJobId")

// identify sets the identifier that a message has at the target broker.
func (f *flow) identify(m *wire.Message, p *transfer) error {
	if f.toActiveMQ() || !isQuorate(f.from) {
		m.Cluster = nil // ActiveMQ would pass the origin on to copies of the message
	}
	if !f.toActiveMQ() {
		f.limitFedQueues(m)
		if id, _, via := m.Origin(); id != nil && *p.dest != p.counted.dest { // the other topics of the list may follow
			m.SetOrigin(id.TextView, destination(p.dest).String(), via)
		}
		if sender := f.recoveredSender(m, *p.dest); sender != m.Sender() {
			m.SetSender(sender)
		}
		if sender := m.Sender(); errors.Is(p.undelivered, errNoSubscriber) {
			m.SetSender(sender[:min(len(sender), 31)] + message.OrphanMark) // the target replaces a longer one with a digest
		}
		if f.returns(m) {
			route := "back " + strconv.Itoa(len(m.BrokerPath))
			m.MessageID = m.MessageID.Tagged(route)
			if id, first, via := m.Origin(); id != nil {
				m.SetOrigin(id.Tagged(route).Identity(), first, via)
			}
		}
		return nil
	}
	// ActiveMQ forgets the identity of a message that a network subscription has consumed, so the
	// message can return with its original identifier.
	if m.MessageID = m.MessageID.Untagged(); m.MessageID.TextView == "" {
		return nil
	}
	f.mu.Lock()
	a := p.demand.audience()
	f.mu.Unlock()
	if a == someStomp || a == unknownAudience && m.MessageID.IsCopy() {
		return m.ShowIdentity()
	}
	return nil
}
