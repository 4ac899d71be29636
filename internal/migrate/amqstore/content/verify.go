package content

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message/selector"
)

// Verify reads every message once, and removes those that are unreadable or that a subscription's selector rejects.
// If skipped is true, Skipped.Messages are added to Backlog.Messages. If doubtful is true too, so are Skipped.BeforeGap.
func (s *Store) Verify(ctx context.Context, skipped, doubtful bool) error {
	v := verifier{ctx: ctx, store: s, selectors: map[string]*selector.Selector{}}
	for _, b := range s.Backlogs {
		if !skipped {
			for i, topic := range b.Skipped {
				b.Skipped[i] = Skipped{Relisted: topic.Relisted}
			}
		}
		v.account(b, func() { v.verifyBacklog(b, doubtful) })
	}
	s.Jobs = slices.DeleteFunc(s.Jobs, func(j Job) bool { return !v.shouldKeep("", j.Message, false) })
	for _, b := range s.Branches {
		v.account(b, func() {
			b.Sends = slices.DeleteFunc(b.Sends, func(o Operation) bool { return !v.shouldKeep(o.Selector, o.Message, false) })
			b.Acks = slices.DeleteFunc(b.Acks, func(o Operation) bool { return !v.shouldKeep("", o.Message, false) }) // ActiveMQ has delivered it
		})
	}
	s.Branches = slices.DeleteFunc(s.Branches, func(b *Branch) bool { return b.size() == 0 })
	return v.err
}

type verifier struct {
	ctx       context.Context
	store     *Store
	selectors map[string]*selector.Selector
	explained int   // removed messages of the current place that are already reported, or acknowledged
	err       error // the first error that is not damage
}

// A place is a Backlog or a Branch.
type place interface {
	fmt.Stringer
	size() int
}

// account calls filter, and reports each message that filter removes from p without counting it in v.explained.
func (v *verifier) account(p place, filter func()) {
	before := p.size()
	v.explained = 0
	filter()
	v.store.LeaveOut(p.String(), before-p.size()-v.explained, "they are unreadable, or Quorate's evaluation of a selector rejects them. ActiveMQ's may differ, so let the applications receive them there")
}

// shouldKeep reports whether a message is readable and may match the selector. acknowledged means that the store has
// the message's acknowledgement, so its removal needs no other proof.
func (v *verifier) shouldKeep(selector string, r Ref, acknowledged bool) bool {
	if v.err == nil {
		v.err = v.ctx.Err()
	}
	if v.err != nil {
		return true
	}
	m, err := v.store.Read(r)
	if d, ok := errors.AsType[*Damage](err); ok {
		v.store.addUnreadable(d)
		v.explained++
		return false
	}
	v.err = err
	match := err != nil || v.matches(selector, m)
	if !match && r.Redeliveries > 0 { // the selector may have accepted the message before it was flagged
		m.RedeliveryCounter = 0
		match = v.matches(selector, m)
	}
	if !match && acknowledged { // a rejection alone explains nothing, because ActiveMQ may disagree
		v.explained++
	}
	return match
}

func (v *verifier) verifyBacklog(b *Backlog, doubtful bool) {
	wanted := func(all []Ref) []Ref {
		return slices.DeleteFunc(all, func(r Ref) bool {
			m, err := v.store.Read(r)
			return err != nil || !v.matches(b.Selector, m)
		})
	}
	found, relisted := &Backlog{}, map[Ref]bool{}
	for _, s := range b.Skipped {
		for _, r := range s.Relisted {
			relisted[r] = true
		}
		if s.Incomplete {
			v.store.Unproven = append(v.store.Unproven, b.String())
		}
		older := wanted(s.BeforeGap)
		if !doubtful {
			const why = "they were either consumed or skipped by LevelDB, and ActiveMQ has deleted the log files that recorded which. Pass --doubtful to import them"
			if b.Selector != "" || s.Incomplete {
				v.store.LeaveOut(b.String(), len(older), why)
			} else if len(older) > 0 { // most stores have such consumed messages
				v.store.Warn("%s: %d messages are left out: %s if the subscription has had expired or prioritized messages. "+
					"That flag applies to all subscriptions, and can add messages from before their creation", b, len(older), why)
			}
			v.explained, older = v.explained+len(older), nil
		}
		found = join([]*Backlog{found, {Messages: append(older, wanted(s.Messages)...)}})
	}
	b.Messages, b.Skipped = slices.DeleteFunc(b.Messages, func(r Ref) bool { return !v.shouldKeep(b.Selector, r, relisted[r]) }), nil
	if n := len(found.Messages); n > 0 {
		b.Messages = join([]*Backlog{found, b}).Messages
		v.store.Warn("%s: LevelDB has skipped %d messages, because a later message was acknowledged or did not match the selector. The import includes them", b, n)
	}
}

// matches reports whether a message may match the selector text.
// A selector that cannot be parsed matches every message here; the target broker later refuses its subscription.
func (v *verifier) matches(text string, m *wire.Message) bool {
	if text == "" {
		return true
	}
	sel, known := v.selectors[text]
	if !known {
		sel, _ = selector.Parse(text)
		v.selectors[text] = sel
	}
	properties, err := wire.DecodeMap(m.Properties)
	return sel == nil || err != nil || sel.MayMatch(func(name string) any {
		if header := headers[name]; header != nil && (name != "JMSXUserID" || header(m) != nil) { // ActiveMQ also takes the user from a property
			return header(m)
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
