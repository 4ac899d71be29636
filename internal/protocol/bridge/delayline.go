package bridge

import (
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

const (
	// returnDelay is how long a message waits before it is sent back to the ActiveMQ broker that it
	// came from. That broker would discard the returning message as a duplicate if it had not yet
	// processed the confirmation of the outward hop. The confirmation may travel on another
	// connection, so it can be overtaken.
	returnDelay = 500 * time.Millisecond
)

// A delayLine forwards messages in order, each returnDelay after it was added. Its goroutine runs
// only while the line holds messages. The zero value is ready for use.
type delayLine struct {
	mu      sync.Mutex
	changed sync.Cond
	queue   []delayed
	memory  *budget.Account
}

type delayed struct {
	due    time.Time
	size   int64
	cancel <-chan struct{}
	send   func()
}

// add schedules send for a message. It then blocks while the line exceeds a third of the free memory, so that the caller keeps the
// budget for a message that does not fit. If cancel is closed, send is called without further delay.
func (l *delayLine) add(b *budget.Budget, m *wire.Message, cancel <-chan struct{}, send func()) {
	d := delayed{due: time.Now().Add(returnDelay), size: int64(512 + len(m.Content) + len(m.Properties)), cancel: cancel, send: send}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changed.L = &l.mu
	if l.memory == nil {
		l.memory = b.Account(budget.Deliveries)
	}
	l.memory.Force(d.size)
	if l.queue = append(l.queue, d); len(l.queue) == 1 {
		go l.run(d)
	}
	for len(l.queue) > 0 && !l.memory.Fits(2*l.memory.Held()) {
		l.changed.Wait()
	}
}

func (l *delayLine) run(d delayed) {
	for more := true; more; d, more = l.pop() {
		select {
		case <-time.After(time.Until(d.due)):
		case <-d.cancel:
		}
		d.send()
	}
}

// pop removes the first message and returns the next one.
func (l *delayLine) pop() (next delayed, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.changed.Broadcast()
	l.memory.Give(l.queue[0].size)
	l.queue[0] = delayed{}
	if l.queue = l.queue[1:]; len(l.queue) == 0 {
		return delayed{}, false
	}
	return l.queue[0], true
}

// wait returns when the line is empty.
func (l *delayLine) wait() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.queue) > 0 {
		l.changed.Wait()
	}
}
