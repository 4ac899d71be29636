package budget

import "time"

const (
	// maxLingering is the number of disconnected clients whose blocked sends wait without a time limit. Each
	// counts as a connection, so an unlimited number would lock out the consumers that could free the space.
	maxLingering = 100
	// lingerTimeout is the time limit for the blocked sends of further clients.
	lingerTimeout = 5 * time.Minute
)

// Linger registers a disconnected client whose sends are blocked, until the caller calls end. If the node
// has too many such clients for too long, Linger calls giveUp on another goroutine. A nil Budget has no limit.
func (b *Budget) Linger(giveUp func()) (end func()) {
	if b == nil {
		return func() {}
	}
	leave := func() { b.lingering.Add(-1) }
	enter := func() bool {
		if b.lingering.Add(1) <= maxLingering {
			return true
		}
		leave()
		return false
	}
	if enter() {
		return leave
	}
	entered := make(chan bool, 1)
	timer := time.AfterFunc(lingerTimeout, func() {
		ok := enter()
		if entered <- ok; !ok {
			giveUp()
		}
	})
	return func() {
		if !timer.Stop() && <-entered {
			leave()
		}
	}
}
