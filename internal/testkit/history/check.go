package history

import (
	"fmt"
	"slices"
)

// most is how many complaints of one sort are told in full.
const most = 20

// complaints are what was found so far.
type complaints struct {
	lines []string
	more  int
}

func (c *complaints) add(line func() string) {
	if len(c.lines) == most {
		c.more++
		return
	}
	c.lines = append(c.lines, line())
}

func (c *complaints) list() []string {
	if c.more == 0 {
		return slices.Clone(c.lines)
	}
	return append(slices.Clone(c.lines), fmt.Sprintf("… and %d more", c.more))
}

func (h *History) complain(what string, k Key, a *attempt, format string, args ...any) {
	h.wrong.add(func() string { return h.line(what, k, a, format, args...) })
}

// line makes a complaint: the kind of traffic, the broken promise, the message,
// what happened, and the message's life.
func (h *History) line(what string, k Key, a *attempt, format string, args ...any) string {
	s := what + ": " + k.String() + " " + fmt.Sprintf(format, args...)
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
	bad := h.lost()
	return append(append(bad.list(), h.torn()...), h.delivered(singleConsumer)...)
}

// Verdict is Check, and forgets what it tells, so that the traffic can go on.
// What it tells to be lost and comes later is told, too.
func (h *History) Verdict(singleConsumer bool) []string {
	bad := h.Check(singleConsumer)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wrong, h.disorder, h.inDoubt, h.unsure = complaints{}, complaints{}, nil, 0
	h.each(func(_ Key, a *attempt) {
		if h.owes(a) {
			h.owed--
			a.missed = true
		}
	})
	return bad
}

func (h *History) delivered(singleConsumer bool) []string {
	bad := h.wrong.list()
	if singleConsumer {
		bad = append(bad, h.disorder.list()...)
	}
	return bad
}

// lost finds what must be there and did not come.
func (h *History) lost() complaints {
	var bad complaints
	if h.owed == 0 {
		return bad
	}
	h.each(func(k Key, a *attempt) {
		if !h.owes(a) {
			return
		}
		bad.add(func() string {
			if a.live.seen || a.tomb.seen {
				return h.line("lost", k, a, "was not acknowledged and never came again")
			}
			return h.line("lost", k, a, "was confirmed and never delivered")
		})
	})
	return bad
}

// torn finds transactions with an unknown outcome of which a part came.
func (h *History) torn() []string {
	var bad complaints
	for _, keys := range h.inDoubt {
		came := 0
		var without Key
		for _, k := range keys {
			if a := h.find(k); a != nil && (a.live.seen || a.tomb.seen) {
				came++
			} else {
				without = k
			}
		}
		if came > 0 && came < len(keys) && !h.rules.Lossy {
			bad.add(func() string {
				return h.line("torn", without, h.find(without), "did not come, and %d of the %d messages of its transaction (%v to %v) did",
					came, len(keys), keys[0], keys[len(keys)-1])
			})
		}
	}
	return bad.list()
}
