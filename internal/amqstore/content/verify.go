package content

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/openwire/wire"
	"github.com/quorate/quorate/selector"
)

// Verify reads every message once. It removes unreadable messages and records them in s.Damage. It
// also removes the messages that a subscription's selector does not match, and lists that subscription in
// s.Unproven: ActiveMQ normally acknowledges a message that it rejects. If skipped is true, Skipped.Messages are added to Backlog.Messages. If
// doubtful is true too, so are Skipped.BeforeGap.
func (s *Store) Verify(ctx context.Context, skipped, doubtful bool) error {
	v := verifier{ctx: ctx, store: s, selectors: map[string]*selector.Selector{}}
	for _, b := range s.Backlogs {
		v.rejected, v.relisted = 0, map[Ref]bool{}
		for _, topic := range b.Skipped {
			for _, r := range topic.Relisted {
				v.relisted[r] = true
			}
		}
		b.Messages = slices.DeleteFunc(b.Messages, func(r Ref) bool { return !v.shouldKeep(b.Selector, r) })
		if skipped {
			v.resolveSkipped(b, doubtful)
		}
		if b.Skipped = nil; v.rejected > 0 {
			s.Warn("%s: %d pending messages are left out, because Quorate's evaluation of the selector %q rejects them. ActiveMQ's may differ, "+
				"so let the application consume them there. This is also normal if keepDurableSubsActive was false, or for a message that was being sent at a crash", b, v.rejected, b.Selector)
			s.Unproven = slices.Compact(append(s.Unproven, b.String()))
		}
	}
	s.Jobs = slices.DeleteFunc(s.Jobs, func(j Job) bool { return !v.shouldKeep("", j.Message) })
	for _, b := range s.Branches {
		v.rejected, v.relisted = 0, nil
		b.Sends = slices.DeleteFunc(b.Sends, func(o Operation) bool { return !v.shouldKeep(o.Selector, o.Message) })
		sends := v.rejected // normal, because ActiveMQ applies the selectors only at the commit
		b.Acks = slices.DeleteFunc(b.Acks, func(o Operation) bool { return !v.shouldKeep(o.Selector, o.Message) })
		if v.rejected > 0 {
			s.Warn("%s: %d sent and %d received messages are left out, because Quorate's evaluation of their subscriptions' selectors rejects them. "+
				"If ActiveMQ's differs, complete the branch and consume them there", b, sends, v.rejected-sends)
		}
		if v.rejected > sends {
			s.Unproven = append(s.Unproven, b.String())
		}
	}
	s.Branches = slices.DeleteFunc(s.Branches, func(b *Branch) bool { return len(b.Sends)+len(b.Acks) == 0 })
	return v.err
}

type verifier struct {
	ctx       context.Context
	store     *Store
	selectors map[string]*selector.Selector
	rejected  int          // unacknowledged messages of the current backlog or branch that a selector does not match
	relisted  map[Ref]bool // see Skipped.Relisted
	err       error        // the first error that is not damage
}

func (v *verifier) shouldKeep(selector string, r Ref) bool {
	if v.err == nil {
		v.err = v.ctx.Err()
	}
	if v.err != nil {
		return true
	}
	m, err := v.store.Read(r)
	if d, ok := errors.AsType[*Damage](err); ok {
		v.store.addUnreadable(d)
		return false
	}
	v.err = err
	if err == nil && v.relisted[r] {
		return v.matches(selector, m)
	}
	return err != nil || v.accepts(selector, m)
}

// accepts is matches for a message that is certainly unacknowledged. It counts the rejections.
func (v *verifier) accepts(selector string, m *wire.Message) bool {
	ok := v.matches(selector, m)
	if !ok {
		v.rejected++
	}
	return ok
}

func (v *verifier) resolveSkipped(b *Backlog, doubtful bool) {
	consumed := func(r Ref) bool {
		m, err := v.store.Read(r)
		return err == nil && m.Expiration == 0 && v.evaluate(b.Selector, m, false) // the broker itself acknowledges an expired or rejected message
	}
	found, omitted, unproven := &Backlog{}, 0, false
	wanted := func(all []Ref, matches func(string, *wire.Message) bool) []Ref {
		return slices.DeleteFunc(all, func(r Ref) bool {
			m, err := v.store.Read(r)
			unproven = unproven || err != nil
			return err != nil || !matches(b.Selector, m)
		})
	}
	for _, s := range b.Skipped {
		pending := wanted(s.Messages, v.accepts)
		if !slices.ContainsFunc(s.Acknowledged, consumed) {
			unproven = unproven || s.Incomplete
			if older := wanted(s.BeforeGap, v.matches); doubtful {
				pending = append(older, pending...)
			} else {
				omitted += len(older)
			}
		}
		found = join([]*Backlog{found, {Messages: pending}})
	}
	if n := len(found.Messages); n > 0 {
		b.Messages = join([]*Backlog{found, b}).Messages
		v.store.Warn("%s: LevelDB has skipped %d messages, because a later message did not match the selector. The import includes them", b, n)
	}
	if omitted > 0 {
		v.store.Warn("%s: %d messages were either consumed or skipped by LevelDB, and ActiveMQ has deleted the log files that would tell. Pass --doubtful to import them", b, omitted)
	}
	if unproven || omitted > 0 {
		v.store.Unproven = append(v.store.Unproven, b.String())
	}
}

// matches reports whether a message may match the selector text. A selector that cannot be parsed
// matches every message here; the target broker later refuses the subscription with that selector.
func (v *verifier) matches(text string, m *wire.Message) bool { return v.evaluate(text, m, true) }

// evaluate is like matches, but returns ifUnknown if it cannot determine ActiveMQ's result.
func (v *verifier) evaluate(text string, m *wire.Message, ifUnknown bool) bool {
	if text == "" {
		return true
	}
	sel, known := v.selectors[text]
	if !known {
		sel, _ = selector.Parse(text)
		v.selectors[text] = sel
	}
	properties, err := wire.DecodeMap(m.Properties)
	if sel == nil || err != nil {
		return ifUnknown
	}
	match := sel.Match
	if ifUnknown {
		match = sel.MayMatch
	}
	return match(func(name string) any {
		if get := headers[name]; get != nil && (name != "JMSXUserID" || get(m) != nil) { // ActiveMQ also takes the user from a property
			return get(m)
		}
		if i := slices.IndexFunc(properties, func(p wire.Property) bool { return p.Name == name }); i >= 0 {
			return properties[i].Value
		}
		return nil
	})
}

// headers maps header names to functions that return the values in the form that
// selector.Selector.Match expects.
var headers = map[string]func(*wire.Message) any{
	"JMSMessageID":      func(m *wire.Message) any { return m.MessageID.String() },
	"JMSCorrelationID":  func(m *wire.Message) any { return optional(m.CorrelationID, m.Blank&wire.BlankCorrelationID) },
	"JMSType":           func(m *wire.Message) any { return optional(m.JMSType, m.Blank&wire.BlankJMSType) },
	"JMSXGroupID":       func(m *wire.Message) any { return optional(m.GroupID, m.Blank&wire.BlankGroupID) },
	"JMSXUserID":        func(m *wire.Message) any { return optional(m.UserID, m.Blank&wire.BlankUserID) },
	"JMSXGroupSeq":      func(m *wire.Message) any { return m.GroupSequence },
	"JMSPriority":       func(m *wire.Message) any { return int32(m.Priority) },
	"JMSTimestamp":      func(m *wire.Message) any { return m.Timestamp },
	"JMSExpiration":     func(m *wire.Message) any { return m.Expiration },
	"JMSRedelivered":    func(m *wire.Message) any { return m.RedeliveryCounter > 0 },
	"JMSXDeliveryCount": func(m *wire.Message) any { return m.RedeliveryCounter + 1 },
	"JMSDeliveryMode":   func(*wire.Message) any { return "PERSISTENT" },
	"JMSReplyTo":        func(m *wire.Message) any { return qualified(m.ReplyTo) },
	"JMSDestination": func(m *wire.Message) any {
		if m.OriginalDestination != nil {
			return qualified(m.OriginalDestination)
		}
		return qualified(m.Destination)
	},
	"JMSActiveMQBrokerInTime":   func(m *wire.Message) any { return m.BrokerInTime },
	"JMSActiveMQBrokerOutTime":  func(m *wire.Message) any { return m.BrokerOutTime },
	"JMSXGroupFirstForConsumer": func(m *wire.Message) any { return m.FirstForConsumer },
	"JMSActiveMQBrokerPath":     brokerPath,
	"JMSXProducerTXID":          producerTransaction,
}

func brokerPath(m *wire.Message) any {
	if m.BrokerPath == nil {
		return "null" // a string in ActiveMQ, so NOT LIKE matches it
	}
	var names []string
	for _, id := range m.BrokerPath {
		if id != nil {
			names = append(names, id.Value)
		}
	}
	return "[" + strings.Join(names, ", ") + "]"
}

func producerTransaction(m *wire.Message) any {
	switch id := m.OriginalTransactionID.(type) {
	case *wire.LocalTransactionID:
		return fmt.Sprintf("TX:%s:%d", id.ConnectionID.Value, id.Value)
	case *wire.XATransactionID:
		return fmt.Sprintf("XID:[%d,globalId=%x,branchId=%x]", id.FormatID, id.GlobalTransactionID, id.BranchQualifier)
	}
	return nil
}

func optional(s string, blank wire.Blank) any {
	if s == "" && blank == 0 {
		return nil
	}
	return s
}

var schemes = map[wire.Type]string{wire.TypeQueue: "queue", wire.TypeTopic: "topic", wire.TypeTempQueue: "temp-queue", wire.TypeTempTopic: "temp-topic"}

func qualified(d *wire.Destination) any {
	if d == nil {
		return nil
	}
	return schemes[d.Kind] + "://" + d.Name
}
