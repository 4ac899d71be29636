package history

import (
	"fmt"
	"slices"
)

// most is how many complaints of one sort are told in full.
const maxViolations = 20

// complaints are what was found so far.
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

// line makes a complaint: the kind of traffic, the broken promise, the message,
// what happened, and the message's life.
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

// Check judges the history after everything was drained. Each string is one
// violation of a promise. singleConsumer says that every queue had one consumer
// at a time, so that the order of each producer must hold.
func (h *History) Check(singleConsumer bool) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	found := h.lost()
	return append(append(found.list(), h.partialTransactions()...), h.deliveryViolations(singleConsumer)...)
}

// Verdict is Check, and forgets what it tells, so that the traffic can go on.
// What it tells to be lost and comes later is told, too.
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

// lost finds what must be there and did not come.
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
				return h.formatViolation("lost", k, a, "was not acknowledged and never came again")
			}
			return h.formatViolation("lost", k, a, "was confirmed and never delivered")
		})
	})
	return found
}

// torn finds transactions with an unknown outcome of which a part came.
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
				return h.formatViolation("torn", missing, h.find(missing), "did not come, and %d of the %d messages of its transaction (%v to %v) did",
					delivered, len(keys), keys[0], keys[len(keys)-1])
			})
		}
	}
	return found.list()
}
