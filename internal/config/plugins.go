package config

import "github.com/quorate/quorate/internal/broker/policy"

// stamp reads the timeStampingBrokerPlugin.
func (l *loader) stamp(e *element, path string) {
	l.target.cfg.Messaging.Stamp.On = true
	l.attributesAndChildren(e, path)
}

// drop reads the discardingDLQBrokerPlugin, which by default discards all dead-lettered messages.
func (l *loader) drop(e *element, path string) {
	l.target.cfg.Messaging.Policies.Drop = policy.Drop{All: true, TempQueues: true, TempTopics: true, Said: l.report.At(e.line)}
	l.attributesAndChildren(e, path)
	if d := l.target.cfg.Messaging.Policies.Drop; d.All {
		l.report.add(Finding{Line: e.line, What: "discardingDLQBrokerPlugin dropAll", Warning: true,
			Reason: "undeliverable messages of all destinations are discarded, regardless of the other attributes"})
	}
}

// startup reads a queue or topic in <destinations>.
func (l *loader) startup(e *element, path string) {
	if e.attr("physicalName")+e.attr("name") == "" {
		l.finding(e, Refused, "the physicalName attribute is missing")
	}
	l.attributesAndChildren(e, path)
}
