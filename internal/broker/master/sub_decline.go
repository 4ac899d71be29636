package master

import (
	"fmt"
	"math"
	"sync"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// maxDeclined is the number of declined messages that a source remembers individually.
const maxDeclined = 10_000

// declined records which messages of one mailbox a consumer has declined because they are too large
// for its client. It needs a mutex because the shard's goroutine and the shard's loader both use
// it.
type declined struct {
	mu       sync.Mutex
	places   map[queue.Place]struct{} // nil after maxDeclined messages; any message at least as large as smallest then counts as declined
	smallest int                      // Message.Size of the smallest declined message
}

func (x *declined) add(p queue.Place, size int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.smallest = min(x.smallest, size)
	if len(x.places) >= maxDeclined {
		x.places = nil
	} else if x.places != nil {
		x.places[p] = struct{}{}
	}
}

func (x *declined) has(e *queue.Entry) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.places == nil {
		m := e.Value.(*message.Message)
		return m.Size()-len(m.Body)+max(len(m.Body), e.Missing) >= x.smallest
	}
	_, found := x.places[e.Place]
	return found
}

func (s *subscription) Decline(declined *broker.Delivery, cause string) {
	d := deliveryOf(declined)
	l := d.source
	if l == nil || l.box.isTopicSubscriber() {
		s.Settle(d.ID, d.ID, broker.Outcome{Skipped: true, Cause: cause}, nil, nil)
		return
	}
	if l.box.ofBridge() && d.Destination.Composite() && !s.conn.isTool() { // no other consumer will forward it
		s.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Poisoned, Cause: "the bridge cannot forward the message with the list of its topics: " + cause}, nil, nil)
		return
	}
	l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() { l.decline(d.entry) }})
	s.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Unread}, nil, nil)
}

// decline excludes a message from the selection of the source's consumer. The shard calls it.
func (l *source) decline(e *queue.Entry) {
	if l.box.machine == nil {
		return
	}
	if l.declined == nil {
		l.declined = &declined{places: map[queue.Place]struct{}{}, smallest: math.MaxInt}
	}
	// Consumers with the same selector text share a view of the queue. This consumer now selects different
	// messages than the others, so it needs a unique text. The start or end of a replay replaces that text.
	if text := fmt.Sprintf("\x00%d %d", l.sub.conn.id, l.sub.number); l.consumer.Selector != text {
		x, selects := l.declined, l.consumer.Match
		l.box.machine.Narrow(l.consumer, text, func(e *queue.Entry) bool { return !x.has(e) && (selects == nil || selects(e)) })
	}
	l.declined.add(e.Place, e.Size)
}
