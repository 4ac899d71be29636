package disturb

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// An event is something that happens to an application or to a message. The programs print all but the last three.
type event string

const (
	ready     event = "ready"     // the application has subscribed
	hangs     event = "hangs"     // it needs its database, which is down
	exception event = "exception" // it has caught one
	failed    event = "failed"    // it has ended
	sent      event = "sent"      // the broker has confirmed the message
	got       event = "got"       // the message has had its effect
	offered   event = "offered"   // the counterpart is about to send the message
	dead      event = "dead"      // the message has arrived in the dead letter queue
	left      event = "left"      // the broker still had the message after the application had ended
)

// A ledger records all events of a scene. The body of each message is its key, APPLICATION/NUMBER.
type ledger struct {
	mu      sync.Mutex
	entries map[string][]entry // by application, in the order of time
}

type entry struct {
	at    time.Time
	event event
	value string // the key of a message, or the text of an exception
}

// A cell is what one application has suffered from one disturbance.
type cell struct {
	confirmed  int // messages that the broker has confirmed
	lost       int // confirmed messages that had no effect and are nowhere
	repeated   int // effects after the first one of a message
	dead       int
	stuck      int
	exceptions int
	pause      time.Duration // the longest time for which a message has waited, or no message has had an effect
	halted     bool          // the application has not resumed
}

// A period limits the messages that count to those that first appear in it.
type period struct {
	from, to   time.Time
	pausesFrom time.Time
}

func newLedger(apps []application) *ledger {
	l := &ledger{entries: map[string][]entry{}}
	for _, a := range apps {
		l.entries[a.name] = nil
	}
	return l
}

// report records a line "APPLICATION EVENT VALUE" of a program, and ignores the logs of its libraries.
func (l *ledger) report(line string) {
	app, rest, _ := strings.Cut(line, " ")
	what, value, _ := strings.Cut(rest, " ")
	l.add(app, event(what), value)
}

// message records an event of the message with the given body.
func (l *ledger) message(e event, key string) {
	app, _, _ := strings.Cut(key, "/")
	l.add(app, e, key)
}

func (l *ledger) add(app string, e event, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if entries, known := l.entries[app]; known {
		l.entries[app] = append(entries, entry{time.Now(), e, value})
	}
}

func (l *ledger) of(app string) []entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.entries[app])
}

// since returns the values of an application's events of one kind after a time.
func (l *ledger) since(from time.Time, app string, e event) (values []string) {
	for _, entry := range l.of(app) {
		if entry.event == e && entry.at.After(from) {
			values = append(values, entry.value)
		}
	}
	return values
}

func (l *ledger) happened(from time.Time, app string, e event) bool {
	return len(l.since(from, app, e)) > 0
}

// A fate sums up the events of one message.
type fate struct {
	appeared, arrived time.Time
	events            map[event]int
}

func (f *fate) missing() bool {
	return f.events[sent] > 0 && f.events[got]+f.events[dead]+f.events[left] == 0
}

// fates returns the messages of an application that first appear in a period.
func (l *ledger) fates(app string, p period) (fates []*fate) {
	byKey := map[string]*fate{}
	for _, e := range l.of(app) {
		if !strings.HasPrefix(e.value, app+"/") {
			continue
		}
		f := byKey[e.value]
		if f == nil {
			f = &fate{appeared: e.at, events: map[event]int{}}
			if byKey[e.value] = f; p.contains(e.at) {
				fates = append(fates, f)
			}
		}
		if f.events[e.event]++; e.event == got && f.arrived.IsZero() {
			f.arrived = e.at
		}
	}
	return fates
}

func (p period) contains(t time.Time) bool { return !t.Before(p.from) && !t.After(p.to) }

// wait returns the part of an interval that counts as a pause.
func (p period) wait(from, to time.Time) time.Duration {
	return min(to.Sub(from), to.Sub(p.pausesFrom))
}

// arrivals returns how many messages have appeared after a time and have had their effect.
func (l *ledger) arrivals(app string, from time.Time) (n int) {
	for _, f := range l.fates(app, period{from: from, to: time.Now()}) {
		n += min(f.events[got], 1)
	}
	return n
}

func (l *ledger) cell(app string, p period) (c cell) {
	for _, f := range l.fates(app, p) {
		c.confirmed += f.events[sent]
		c.repeated += max(f.events[got]-1, 0)
		c.dead += min(f.events[dead], 1)
		c.stuck += min(f.events[left], 1)
		if f.missing() {
			c.lost++
		}
		if !f.arrived.IsZero() {
			c.pause = max(c.pause, p.wait(f.appeared, f.arrived))
		}
	}
	last := p.from
	for _, e := range l.of(app) {
		if e.event == got && p.contains(e.at) {
			c.pause, last = max(c.pause, p.wait(last, e.at)), e.at
		}
	}
	c.pause = max(c.pause, p.wait(last, p.to))
	c.exceptions = len(l.since(p.from, app, exception))
	return c
}
