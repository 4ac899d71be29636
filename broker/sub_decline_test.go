package broker

import (
	"math"
	"testing"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
)

// Once a consumer has declined more than maxDeclined messages, further messages are declined by
// size instead of being recorded individually. This also works for an entry whose body is not
// loaded.
func TestDeclinedMessagesAreBounded(t *testing.T) {
	x := &declined{places: map[queue.Place]struct{}{}, smallest: math.MaxInt}
	entry := func(seq uint64, body, missing int) *queue.Entry {
		return &queue.Entry{Place: queue.Place{Seq: seq}, Missing: missing, Value: &message.Message{Body: make([]byte, body)}}
	}
	size := entry(0, 1000, 0).Value.(*message.Message).Size()
	x.add(queue.Place{}, size)
	if !x.has(entry(0, 1000, 0)) || x.has(entry(1, 2000, 0)) {
		t.Error("below the limit, only the declined message is skipped")
	}
	for seq := range uint64(maxDeclined) {
		x.add(queue.Place{Seq: seq + 1}, size+1)
	}
	if x.places != nil || !x.has(entry(0, 1000, 0)) || !x.has(entry(1<<20, 0, 1000)) || x.has(entry(1<<20, 999, 0)) {
		t.Error("beyond the limit, exactly the messages from the smallest declined size on are skipped")
	}
}
