package history

import (
	"fmt"
	"slices"
)

// maxViolations is the number of violations that a list reports in full.
const maxViolations = 20

// A violationList holds the first maxViolations violations and counts the rest.
type violationList struct {
	lines []string
	more  int
}

func (c *violationList) add(line func() string) {
	if len(c.lines) == maxViolations {
		c.more++
		return
	}
	c.lines = append(c.lines, line())
}

func (c *violationList) list() []string {
	if c.more == 0 {
		return slices.Clone(c.lines)
	}
	return append(slices.Clone(c.lines), fmt.Sprintf("… and %d more", c.more))
}

func (h *History) report(kind string, k Key, a *attempt, format string, args ...any) {
	h.violations.add(func() string { return h.formatViolation(kind, k, a, format, args...) })
}

// formatViolation formats a violation: the traffic kind, the kind of violation, the message key, a
// description, and the message's timeline.
func (h *History) formatViolation(kind string, k Key, a *attempt, format string, args ...any) string {
	s := kind + ": " + k.String() + " " + fmt.Sprintf(format, args...)
	if h.rules.Kind != "" {
		s = h.rules.Kind + ": " + s
	}
	if a != nil {
		s += " (" + a.String() + ")"
	}
	return s
}

// Check returns one string per violation. Call it after all queues are drained. Set singleConsumer
// if every queue had one consumer at a time; Check then also verifies the order of each producer's
// messages.
func (h *History) Check(singleConsumer bool) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	found := h.lost()
	return append(append(found.list(), h.partialTransactions()...), h.deliveryViolations(singleConsumer)...)
}

// Verdict is like Check but also clears the reported violations, so that traffic can continue. If a
// message that was reported as lost arrives later, a later call reports that too.
func (h *History) Verdict(singleConsumer bool) []string {
	found := h.Check(singleConsumer)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.violations, h.orderViolations, h.inDoubt, h.uncertain = violationList{}, violationList{}, nil, 0
	h.each(func(_ Key, a *attempt) {
		if h.isOutstanding(a) {
			h.outstanding--
			a.reportedLost = true
		}
	})
	return found
}

func (h *History) deliveryViolations(singleConsumer bool) []string {
	found := h.violations.list()
	if singleConsumer {
		found = append(found, h.orderViolations.list()...)
	}
	return found
}

// lost reports the messages that are still outstanding.
func (h *History) lost() violationList {
	var found violationList
	if h.outstanding == 0 {
		return found
	}
	h.each(func(k Key, a *attempt) {
		if !h.isOutstanding(a) {
			return
		}
		found.add(func() string {
			if a.origin.seen || a.dlq.seen {
				return h.formatViolation("lost", k, a, "was not acknowledged and never redelivered")
			}
			return h.formatViolation("lost", k, a, "was confirmed and never delivered")
		})
	})
	return found
}

// partialTransactions reports transactions with an unknown outcome of which only some messages were
// delivered.
func (h *History) partialTransactions() []string {
	var found violationList
	for _, keys := range h.inDoubt {
		delivered := 0
		var missing Key
		for _, k := range keys {
			if a := h.find(k); a != nil && (a.origin.seen || a.dlq.seen) {
				delivered++
			} else {
				missing = k
			}
		}
		if delivered > 0 && delivered < len(keys) && !h.rules.Lossy {
			found.add(func() string {
				return h.formatViolation("partial", missing, h.find(missing), "was not delivered, but %d of the %d messages of its transaction (%v to %v) were",
					delivered, len(keys), keys[0], keys[len(keys)-1])
			})
		}
	}
	return found.list()
}
