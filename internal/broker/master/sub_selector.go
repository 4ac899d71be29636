package master

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// parseSelector compiles a selector. It returns nil for an empty selector, which matches every
// message.
func parseSelector(op, text string) (*selector.Selector, error) {
	if text == "" {
		return nil, nil
	}
	s, err := selector.Parse(text)
	if err != nil {
		return nil, &broker.Error{Kind: broker.KindInvalidSelector, Op: op, Err: err}
	}
	return s, nil
}

// selects reports whether sel matches a message that has not been delivered yet. sel may be nil.
func selects(sel *selector.Selector, m *message.Message) bool {
	return sel == nil || selectsEntry(sel, &queue.Entry{Value: m})
}

// selectsEntry reports whether sel matches a queued message, including its redelivered flag and
// delivery count. sel may be nil.
func selectsEntry(sel *selector.Selector, e *queue.Entry) bool {
	return sel == nil || sel.Match(func(name string) any { return entryIdentifier(e, name) })
}

// entryIdentifier is identifier for a queued message.
func entryIdentifier(e *queue.Entry, name string) any {
	switch name {
	case "JMSRedelivered":
		return e.Redelivered
	case "JMSXDeliveryCount":
		return int32(e.Count) + 1
	}
	return identifier(e.Value.(*message.Message), name)
}

// readsDestination reports whether sel may distinguish the copies of one message. sel may be nil.
func readsDestination(sel *selector.Selector) bool {
	return sel != nil && strings.Contains(sel.String(), "JMSDestination")
}

// matcher returns selectsEntry for the headers that the mailbox's copies have.
func (b *mailbox) matcher(sel *selector.Selector) func(*queue.Entry) bool {
	if !readsDestination(sel) {
		return func(e *queue.Entry) bool { return selectsEntry(sel, e) }
	}
	return func(e *queue.Entry) bool {
		m := e.Value.(*message.Message)
		m, _ = b.shard.master.router.addressed(b.destination(m), m, true)
		return selectsEntry(sel, &queue.Entry{Value: m, Redelivered: e.Redelivered, Count: e.Count})
	}
}

// maxSelected is the length in bytes of the longest string that selectors can read. The limit is
// needed because pattern matching takes time proportional to the length, and runs on a goroutine
// that serves many queues.
const maxSelected = 64 << 10

// identifier returns the value of a selector identifier for m [JMS 1.1 §3.8.1.1]. It returns nil
// if the value is missing or is longer than maxSelected. Header fields take precedence over
// properties.
func identifier(m *message.Message, name string) any {
	if len(name) > 3 && name[:3] == "JMS" {
		if v, known := header(m, name); known {
			return v
		}
	}
	v, _ := m.Property(name)
	if s, ok := v.(string); ok && (len(s) > maxSelected || name == message.ReachedProperty || name == message.FedProperty) {
		return nil
	}
	return v
}

// header returns a header field as ActiveMQ's selectors see it: the delivery mode is a string, and
// destinations have their prefix. Some values are returned as pointers to avoid a copy.
func header(m *message.Message, name string) (v any, known bool) {
	switch name {
	case "JMSMessageID":
		if id := m.JMSMessageID(); id != m.ID {
			return id, true
		}
		return &m.ID, true
	case "JMSDestination":
		if !m.Original.IsZero() {
			return m.Original.String(), true
		}
		return m.Destination.String(), true
	case "JMSReplyTo":
		to := m.ReplyTo.String()
		return textOrNil(&to), true
	case "JMSCorrelationID":
		return textOrBlank(&m.CorrelationID, m.Blank&message.BlankCorrelationID), true
	case "JMSType":
		return textOrBlank(&m.Type, m.Blank&message.BlankType), true
	case "JMSDeliveryMode":
		if m.Persistent {
			return "PERSISTENT", true
		}
		return "NON_PERSISTENT", true
	case "JMSPriority":
		return int32(m.Priority), true
	case "JMSTimestamp":
		return &m.Timestamp, true
	case "JMSExpiration":
		return &m.Expiration, true
	case "JMSXUserID":
		return textOrNil(&m.UserID), m.UserID != "" // a migrated message, or one that release 0.4 stored, can have a property instead
	case "JMSXProducerTXID":
		if w := m.Wire; w != nil && w.Transaction != (message.Transaction{}) {
			text := transactionText(&w.Transaction)
			return textOrNil(&text), true
		}
	case "JMSXGroupID":
		return textOrBlank(&m.GroupID, m.Blank&message.BlankGroupID), true
	case "JMSXGroupSeq":
		return m.GroupSeq, true
	}
	return nil, false
}

func transactionText(t *message.Transaction) string {
	if t.XA {
		return fmt.Sprintf("XID:[%d,globalId=%x,branchId=%x]", t.Number, t.Owner, t.Branch)
	}
	return fmt.Sprintf("TX:%s:%d", t.Owner, t.Number)
}

// textOrNil returns s, or nil if the header field is empty or too long.
func textOrNil(s *string) any {
	if *s == "" || len(*s) > maxSelected {
		return nil
	}
	return s
}

// textOrBlank is textOrNil for a header field that may be explicitly set to the empty string.
func textOrBlank(s *string, blank message.Blank) any {
	if blank != 0 {
		return s
	}
	return textOrNil(s)
}

// matchNone is a selector that matches no message.
var matchNone, _ = selector.Parse("FALSE")
