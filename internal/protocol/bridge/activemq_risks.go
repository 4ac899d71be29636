package bridge

import wire "github.com/quorate/quorate/internal/codec/openwire"

// A bridge cannot read or replace the duplicate detection of an ActiveMQ target. A flow logs each
// of these risks once.
const (
	riskResend = "the connection ended with unconfirmed messages, and ActiveMQ may not detect their resend; " +
		`keep its "duplicate from store" dead letters, which can be the only copies: version 6 needs sendDuplicateFromStoreToDLQ="true" for that`
	riskList     = `ActiveMQ gives a wildcard subscription only one topic of a list: it dead-letters the other copies, which version 6 discards without sendDuplicateFromStoreToDLQ="true"`
	riskReturn   = "ActiveMQ can drop a message that returns to it while a connection fails"
	riskSequence = `if ActiveMQ has auditNetworkProducers="true", it drops messages that arrive out of order: leave that option off`
)

// warnRisk logs a risk if the target is ActiveMQ. mu is held.
func (f *flow) warnRisk(text string) {
	if f.toActiveMQ() {
		f.warnOnce("A bridge to ActiveMQ can lose or duplicate messages", text)
	}
}

// warnOnce logs a warning, unless the flow has logged one for the same reason. mu is held.
func (f *flow) warnOnce(text, reason string, args ...any) {
	if !f.mu.warned[reason] {
		f.mu.warned[reason] = true
		f.near.Logger.Warn(text, append([]any{"connector", f.terms.Name, "broker", f.to.Broker().BrokerName, "reason", reason}, args...)...)
	}
}

// watchRisks checks a message that is sent to the target. mu must not be held.
func (f *flow) watchRisks(m *wire.Message, audited bool) {
	if !f.toActiveMQ() || !m.Persistent || m.MessageID.ProducerID == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.returns(m) {
		f.warnRisk(riskReturn)
	} else if audited { // an earlier connection or master may have sent a later message of the producer
		f.warnRisk(riskSequence)
	}
}

// warnOfVirtualDurable reports that the next flow cannot learn of an offline subscriber behind a composite topic. mu is held.
func (f *flow) warnOfVirtualDurable(topic *wire.Destination) {
	if firstMatch(f.terms.Static, destination(topic)) < 0 {
		f.warnRisk("ActiveMQ does not announce an offline subscriber behind the composite topic " + topic.Name + " when the bridge reconnects: " +
			"add that topic to staticallyIncludedDestinations, with ?forceDurable=true")
	}
}
