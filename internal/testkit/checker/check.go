package checker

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

func (c *violationList) add(line string) {
	if len(c.lines) == maxViolations {
		c.more++
		return
	}
	c.lines = append(c.lines, line)
}

func (c *violationList) list() []string {
	if c.more == 0 {
		return slices.Clone(c.lines)
	}
	return append(slices.Clone(c.lines), fmt.Sprintf("… and %d more", c.more))
}

func (h *History) report(kind string, a *attempt, format string, args ...any) {
	h.addViolation(&h.violations, kind, a.describe(format, args...))
}

func (h *History) addViolation(list *violationList, kind, text string) {
	line := h.formatViolation(kind, text)
	list.add(line)
	if h.rules.Fail != nil {
		h.rules.Fail(line)
	}
}

// formatViolation puts the kind of traffic and the kind of violation before a description.
func (h *History) formatViolation(kind, text string) string {
	if h.rules.Kind != "" {
		kind = h.rules.Kind + ": " + kind
	}
	return kind + ": " + text
}

// Check returns one string per violation. Call it after all queues are drained. Set singleConsumer
// if every queue had one consumer at a time; Check then also verifies the order of each producer's
// messages.
func (h *History) Check(singleConsumer bool) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	found := h.lost()
	return append(found.list(), h.deliveryViolations(singleConsumer)...)
}

// Verdict is like Check but also clears the reported violations, so that traffic can continue. If a
// message that was reported as lost arrives later, a later call reports that too.
func (h *History) Verdict(singleConsumer bool) []string {
	found := h.Check(singleConsumer)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.violations, h.orderViolations, h.uncertain = violationList{}, violationList{}, 0
	h.each(func(a *attempt) {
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
	h.each(func(a *attempt) {
		switch {
		case !h.isOutstanding(a):
		case a.seen():
			found.add(h.formatViolation("lost", a.describe("was not acknowledged and never redelivered, or lacks a copy")))
		case a.outcome == confirmed:
			found.add(h.formatViolation("lost", a.describe("was confirmed and never delivered")))
		default:
			found.add(h.formatViolation("partial", a.describe("was not delivered, but another message of its transaction was")))
		}
	})
	return found
}
