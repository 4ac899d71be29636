package master

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// This file keeps a user from doing indirectly what the permissions forbid. The same checks for
// advisories are in advisory_publisher.go.

// stripForgedOrigin returns m without its original destination if the sender may not write to that
// destination. Otherwise the sender could forge a dead letter, and an operator's retry would
// deliver it to the forbidden destination. Path separators in the name are converted to dots before
// the check, because a retry does not convert them. Only a migration may claim that a dead letter has been routed, because
// its retry then skips the copies for other queues and subscriptions.
func (a *authorizer) stripForgedOrigin(m *message.Message, from *localConn) *message.Message {
	if !a.enabled() {
		return m
	}
	if topic := originalTopic(m); !topic.IsZero() && a.mayAll(access.Write, topic) != nil {
		m = m.Without(propTopic)
	}
	if claimsRouting(m) && a.mayMigrate() != nil {
		m = m.With(propUnverified, true)
	}
	if m.Original.IsZero() {
		return m
	}
	original := a.master.dotted(m.Original)
	if a.mayReturn(m, from) != nil {
		original = message.Destination{}
	}
	if original == m.Original {
		return m
	}
	o := *m
	o.Original = original
	return &o
}

// mayReturn checks the permissions for a retry of m to its original destination. mayRoute describes from.
func (a *authorizer) mayReturn(m *message.Message, from *localConn) error {
	retried := *m
	retried.Original = a.master.dotted(m.Original)
	if err := a.mayAll(access.Write, retried.Original); err != nil {
		return err
	}
	return a.mayRoute(retried.Original, withoutDeadLetterFields(&retried), from)
}

// checkMovedOrigin refuses a migration's message that would lose its origin to stripForgedOrigin. A retry needs that origin,
// and so does the topic of an MQTT subscriber.
func (a *authorizer) checkMovedOrigin(m *message.Message, from *localConn) error {
	if m.Original.IsZero() || !a.enabled() || !a.Migrates() {
		return nil
	}
	err := a.mayReturn(m, from)
	if topic := originalTopic(m); err == nil && !topic.IsZero() {
		err = a.mayAll(access.Write, topic)
	}
	if err == nil || broker.KindOf(err) != broker.KindSecurity {
		return nil
	}
	return broker.Errorf(broker.KindInvalidArgument, "send", "the message would lose its original destination: grant this permission, and run this again: %v", err)
}

// claimsRouting reports whether a retry could store m in one queue or subscription without routing it. A message that
// names a subscription needs no original destination yet, because a move or a bridge can add one.
func claimsRouting(m *message.Message) bool {
	_, named := m.Property(propSubscription)
	if !named && (m.Original.IsZero() || m.Original.Kind.IsTopic()) {
		return false
	}
	_, stamped := m.Property(propExpiration)
	return stamped || isDeadLetter(m)
}

// bridgeAdvisories are the topics from which bridges learn of consumers and temporary destinations.
var bridgeAdvisories = []string{broker.AdvisoryPrefix + "Consumer.>", broker.AdvisoryPrefix + virtualSubject + ".Consumer.>", broker.AdvisoryPrefix + "TempQueue", broker.AdvisoryPrefix + "TempTopic"}

// onlyBridgeAdvisories reports whether bridgeAdvisories cover every name of a subscription.
func onlyBridgeAdvisories(d message.Destination) bool {
	for name := range strings.SplitSeq(d.Name, ",") {
		if !slices.ContainsFunc(bridgeAdvisories, func(all string) bool { return wildcard.Covers(all, name) }) {
			return false
		}
	}
	return true
}

// stripForgedAdvisory returns m without its type if a bridge would take it for this broker's advisory.
func (a *authorizer) stripForgedAdvisory(m *message.Message) *message.Message {
	if m.Type != advisoryType || !a.enabled() {
		return m
	}
	all, _ := m.Destination.Split() // maySend has accepted the list
	retried, _ := m.Original.Split()
	for _, d := range append(all, retried...) {
		if d.Kind == message.Topic && slices.ContainsFunc(bridgeAdvisories, func(name string) bool { return wildcard.Overlap(name, d.Name) }) {
			o := *m
			o.Type = ""
			return &o
		}
	}
	return m
}

// stripForeign returns another broker's advisory without the content of the message that it reports. That broker
// does not know who may read the message here; see publishRestricted.
func (a *advisor) stripForeign(m *message.Message) *message.Message {
	if a.master.cfg.Access == nil || !broker.IsAdvisory(m.Destination) || local(m, nil) {
		return m
	}
	o := &message.Message{ID: m.ID, Identity: m.Identity, Destination: m.Destination, Original: m.Original, Timestamp: m.Timestamp}
	switch {
	case strings.HasPrefix(m.Destination.Name, broker.AdvisoryPrefix+advisoryTopics[NoConsumers].prefix): // the advisory is the message itself
		path, _ := m.Property(message.BrokerPath)
		return o.With(message.BrokerPath, path)
	case m.Type == advisoryType && len(m.Body) > 0:
		o.Type, o.Properties = m.Type, m.Properties
		return o
	}
	return m
}
