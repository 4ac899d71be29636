package test

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
)

// articleRecords holds the records that clients/java/Accounting.java prints. The events are:
//
//	present, absent         a reader of a flow, which consumes during the run or only at its end
//	confirmed, unconfirmed  the outcome of a send
//	consumed                a commit succeeded, or a message without the redelivered flag was acknowledged
//	redelivered             a message with that flag was acknowledged outside a transaction
//	in-doubt, rolled-back   a consumer's commit got no answer, or failed
//	rejected                a consumer rolled back on purpose
//	pending, dead           the message was in the reader's queue, or in a dead letter queue, at the end
type articleRecords struct {
	mu    sync.Mutex
	flows map[string]*articleFlow
}

type articleFlow struct {
	readers  map[string]bool              // whether the reader consumes during the run
	messages map[int]map[articleEvent]int // how often each event happened to a message
	totals   map[articleEvent]int
}

type articleEvent struct{ name, reader string }

// read collects records until the input ends.
func (r *articleRecords) read(in io.Reader) error {
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		var e articleEvent
		var flow string
		var number int
		if _, err := fmt.Sscan(lines.Text(), &e.name, &flow, &number, &e.reader); err != nil {
			return fmt.Errorf("record %q: %w", lines.Text(), err)
		}
		r.add(flow, number, e)
	}
	return lines.Err()
}

func (r *articleRecords) add(flow string, number int, e articleEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.flows[flow]
	if f == nil {
		f = &articleFlow{readers: map[string]bool{}, messages: map[int]map[articleEvent]int{}, totals: map[articleEvent]int{}}
		r.flows[flow] = f
	}
	switch e.name {
	case "present", "absent":
		f.readers[e.reader] = e.name == "present"
		return
	case "dead": // a dead letter does not name its reader
		e.reader = "-"
	}
	if f.messages[number] == nil {
		f.messages[number] = map[articleEvent]int{}
	}
	f.messages[number][e]++
	f.totals[e]++
}

// progress returns the number of messages handled by each producer and by each reader that consumes
// during the run.
func (r *articleRecords) progress() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := map[string]int{}
	for name, f := range r.flows {
		counts[name] = f.totals[articleEvent{"confirmed", "-"}]
		for reader, present := range f.readers {
			if present {
				counts[name+"/"+reader] = f.totals[articleEvent{"consumed", reader}] + f.totals[articleEvent{"redelivered", reader}]
			}
		}
	}
	return counts
}

// An articleBalance accounts for the copies of one flow. A confirmed message has one copy for each reader.
type articleBalance struct {
	copies, consumed, inDoubt, pending, dead, lost int

	repeated int      // further deliveries and dead letters of copies that are already counted
	faults   []string // the losses, and other violations of the guarantees
}

func (f *articleFlow) balance(name string) (b articleBalance) {
	for _, number := range slices.Sorted(maps.Keys(f.messages)) {
		events := f.messages[number]
		fault := func(text string) {
			b.faults = append(b.faults, fmt.Sprintf("%s %d %s: %v", name, number, text, events))
		}
		switch {
		case events[articleEvent{"confirmed", "-"}] > 0:
			b.addMessage(f.readers, events, name == "expiring", fault)
		case events[articleEvent{"unconfirmed", "-"}] == 0:
			fault("was never sent")
		}
	}
	return b
}

// addMessage accounts for the copies of a confirmed message.
func (b *articleBalance) addMessage(readers map[string]bool, events map[articleEvent]int, expires bool, fault func(string)) {
	deadLetters := events[articleEvent{"dead", "-"}]
	for reader, present := range readers {
		count := func(event string) int { return events[articleEvent{event, reader}] }
		consumed, pending := count("consumed")+count("redelivered"), count("pending")
		b.copies++
		b.repeated += max(consumed+pending-1, 0)
		// ActiveMQ does not recognise every message that a bridge sends again.
		if reader != "activemq" && (count("consumed") > 1 || pending > 1) {
			fault("reached " + reader + " twice")
		}
		switch {
		case consumed > 0:
			b.consumed++
		case pending > 0:
			b.pending++
			if present {
				fault("was not delivered to " + reader + ", which was idle")
			}
		case count("in-doubt") > 0:
			b.inDoubt++
		case deadLetters > 0:
			deadLetters--
			b.dead++
			if !expires && count("rejected") == 0 {
				fault("became a dead letter, although " + reader + " did not reject it")
			}
		default:
			b.lost++
			fault("is lost for " + reader)
		}
	}
	b.repeated += deadLetters
}

// check logs the balance of each flow, and fails the test for each fault.
func (r *articleRecords) check(t *testing.T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var table strings.Builder
	const row = "\n%-10v %8v %8v %8v %8v %8v %8v %8v"
	fmt.Fprintf(&table, row, "flow", "copies", "consumed", "in doubt", "pending", "dead", "lost", "repeated")
	for _, name := range slices.Sorted(maps.Keys(r.flows)) {
		b := r.flows[name].balance(name)
		fmt.Fprintf(&table, row, name, b.copies, b.consumed, b.inDoubt, b.pending, b.dead, b.lost, b.repeated)
		if len(b.faults) > 0 {
			t.Errorf("%d faults, beginning with:\n%s", len(b.faults), strings.Join(b.faults[:min(len(b.faults), 10)], "\n"))
		}
	}
	t.Log(table.String())
}

// TestArticleRecords gives the checker records with known faults.
func TestArticleRecords(t *testing.T) {
	const sent = "present f 0 a\npresent f 0 b\nconfirmed f 1 -\n"
	for records, want := range map[string]string{
		"consumed f 1 a\nconsumed f 1 b\nredelivered f 1 b": "",
		"in-doubt f 1 a\nrejected f 1 b\ndead f 1 cluster":  "",
		"consumed f 1 a\nrolled-back f 1 b":                 "is lost for b",
		"rejected f 1 a\nrejected f 1 b\ndead f 1 cluster":  "is lost",
		"consumed f 1 a\nconsumed f 1 b\nconsumed f 1 b":    "reached b twice",
		"consumed f 1 a\npending f 1 b":                     "was not delivered to b",
		"consumed f 1 a\ndead f 1 cluster":                  "b did not reject it",
		"consumed f 1 a\nconsumed f 1 b\nconsumed f 2 a":    "was never sent",
	} {
		r := articleRecords{flows: map[string]*articleFlow{}}
		if err := r.read(strings.NewReader(sent + records)); err != nil {
			t.Fatal(err)
		}
		got := strings.Join(r.flows["f"].balance("f").faults, "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("records:\n%s\ngot the faults %q, want %q", records, got, want)
		}
	}
}
