package bridge

import "github.com/quorate/quorate/openwire/wire"

// A bridge cannot read or replace the duplicate detection of an ActiveMQ target. A flow logs each
// of these risks once.
const (
	riskResend = "the connection ended with unconfirmed messages, and ActiveMQ may not detect their resend; " +
		`keep its "duplicate from store" dead letters, which can be the only copies`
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

// warnOfVirtualDurable reports a virtual consumer whose demand ends with its connection, although its subscription
// remains. Only ActiveMQ announces such a consumer. mu must not be held.
func (f *flow) warnOfVirtualDurable(info *wire.ConsumerInfo) {
	if d := info.Destination; d != nil && isDurable(info) && isTopic(*d) && firstMatch(f.terms.Static, destination(d)) < 0 {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.warnRisk("a durable subscriber behind the composite topic " + d.Name + " misses messages while it is offline: " +
			"add that topic to staticallyIncludedDestinations, with ?forceDurable=true")
	}
}
