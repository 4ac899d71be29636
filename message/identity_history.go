package message

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

// A message that moves between queues has a history: its first key in each queue that it has left.
// The history precedes the current key in Identity:
//
//	"ID:copy-of-" { digest of a queue, "=", key, "|" } current key
//
// Assigning an identity therefore erases the history, also in earlier releases, which use the whole
// string as the key. A second copy of a message cannot inherit the history by accident.
const (
	historyPrefix = CopyPrefix + "of-"
	maxHistory    = 320 // bytes; further queues are not recorded
)

// splitIdentity returns the entries of the history, each with its final bar, and the current key.
func (m *Message) splitIdentity() (history, key string) {
	rest, ok := strings.CutPrefix(m.Identity, historyPrefix)
	if !ok {
		return "", m.Identity
	}
	i := strings.LastIndexByte(rest, '|') + 1
	return rest[:i], rest[i:]
}

func historyLabel(queue Destination) string {
	sum := sha256.Sum256([]byte(queue.String()))
	return base64.RawURLEncoding.EncodeToString(sum[:12]) + "="
}

// Succeeding returns m with the history of old, extended by the key that old has in the queue that
// it leaves. m must have a new identity, and must be the only message that replaces old.
func (m *Message) Succeeding(old *Message, queue Destination) *Message {
	history, _ := old.splitIdentity()
	entry := historyLabel(queue) + old.Key()
	if old.FormerKey(queue) == "" && len(history)+len(entry) < maxHistory && !strings.Contains(entry, "|") {
		history += entry + "|"
	}
	if history == "" || m.Identity == "" || strings.Contains(m.Identity, "|") {
		return m
	}
	return m.WithIdentity(historyPrefix + history + m.Identity)
}

// FormerKey returns the key that m had when it was first in a queue, or "" if m has never left that
// queue. A bridge may have forwarded the message under that key.
func (m *Message) FormerKey(queue Destination) string {
	history, _ := m.splitIdentity()
	if history == "" {
		return ""
	}
	label := historyLabel(queue)
	for entry := range strings.SplitSeq(history, "|") {
		if key, ok := strings.CutPrefix(entry, label); ok {
			return key
		}
	}
	return ""
}
