package trace

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/message"
)

func begunTerm(limit int) *Term {
	term := new(History).Term(1, 0)
	term.Begin(time.Now(), limit)
	return term
}

func topicPlace() *Label { return Place(message.Destination{Kind: message.Topic, Name: "t"}, nil) }

func TestLongNamesCountAgainstTheLimit(t *testing.T) {
	const limit = 128 << 10
	term, place := begunTerm(limit), topicPlace()
	for i := range 100 {
		term.Add(&Record{Place: place, Actor: Actor(Client{ClientID: fmt.Sprint(i, strings.Repeat("c", 10_000))}, 0)})
	}
	if bytes := term.history.bytes; bytes > 3*limit || !term.truncated {
		t.Errorf("the history has %d bytes with a limit of %d", bytes, limit)
	}
}

func TestContextsCountAgainstTheLimit(t *testing.T) {
	const limit = 512 << 10
	term, place, state := begunTerm(limit), topicPlace(), strings.Repeat("vendor=value,", 1000)
	for n := 1; n <= 3000; n++ {
		m := &message.Message{ID: fmt.Sprint("ID:", n)}
		m = m.With("traceparent", fmt.Sprintf("00-%032x-%016x-01", 1, n)).With("tracestate", state)
		term.Add(&Record{Message: m, Place: place})
	}
	held := 0
	for _, chunk := range term.history.chunks {
		for _, c := range chunk.contexts {
			held += len(c.MessageID) + len(c.Parent) + len(c.State)
		}
	}
	if held == 0 || held > limit {
		t.Errorf("the contexts take %d bytes, and the limit of the history is %d", held, limit)
	}
}

func TestAddDoesNotAllocate(t *testing.T) {
	term, place, actor := begunTerm(1<<20), topicPlace(), Actor(Client{User: "u"}, 0)
	m := &message.Message{ID: "ID:1"}
	add := func() { term.Add(&Record{Step: StepEnqueued, Message: m, Place: place, Actor: actor}) }
	if n := testing.AllocsPerRun(chunkRecords/2, add); n != 0 {
		t.Errorf("a record takes %v allocations", n)
	}
}
