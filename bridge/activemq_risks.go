package bridge

import "github.com/quorate/quorate/openwire/wire"

// A bridge cannot read or replace the duplicate detection of an ActiveMQ target. A flow logs each
// of these risks once.
const (
	riskResend   = "the connection ended with unconfirmed messages, and ActiveMQ may not detect their resend"
	riskReturn   = "ActiveMQ can drop a message that returns to it while a connection fails"
	riskSequence = `the messages of one producer arrive out of order, so ActiveMQ can drop some if it has auditNetworkProducers="true"`
)

// maxWatchedProducers limits risks.highest.
const maxWatchedProducers = 1024

// risks holds the state of a flow's warnings.
type risks struct {
	logged  map[string]bool
	highest map[wire.ProducerID]int64 // the highest forwarded sequence number
}

// warnRisk logs a risk if the target is ActiveMQ. mu is held.
func (f *flow) warnRisk(text string) {
	if f.toActiveMQ() {
		f.warnOnce("A bridge to ActiveMQ can lose or duplicate messages", text)
	}
}

// warnOnce logs a warning, unless the flow has logged one for the same reason. mu is held.
func (f *flow) warnOnce(text, reason string, args ...any) {
	if r := &f.mu.risks; !r.logged[reason] {
		r.logged[reason] = true
		f.near.Logger.Warn(text, append([]any{"connector", f.terms.Name, "broker", f.to.Broker().BrokerName, "reason", reason}, args...)...)
	}
}

// watchRisks checks a message that is sent to the target. mu must not be held.
func (f *flow) watchRisks(m *wire.Message, audited bool) {
	id := m.MessageID
	if !f.toActiveMQ() || !m.Persistent || id.ProducerID == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	highest := f.mu.risks.highest
	switch last, known := highest[*id.ProducerID]; {
	case f.returns(m):
		f.warnRisk(riskReturn)
	case !audited:
	case known && id.ProducerSequenceID <= last:
		f.warnRisk(riskSequence)
	default:
		if len(highest) == maxWatchedProducers {
			clear(highest)
		}
		highest[*id.ProducerID] = id.ProducerSequenceID
	}
}
