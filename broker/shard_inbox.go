package broker

import "sync"

// An inbox passes values from many goroutines to one, in order. It has no size limit and never
// blocks a sender. It stays bounded because each sender has a limit of its own: the bytes in
// flight, the prefetch, or one page per mailbox.
type inbox[T any] struct {
	mu    sync.Mutex
	items []T
	wake  chan struct{} // holds one token when items is not empty
}

func (b *inbox[T]) init() { b.wake = make(chan struct{}, 1) }

func (b *inbox[T]) post(v T) {
	b.mu.Lock()
	first := len(b.items) == 0
	b.items = append(b.items, v)
	b.mu.Unlock()
	if first {
		select {
		case b.wake <- struct{}{}:
		default:
		}
	}
}

// take returns the posted values, and reuses spare as the buffer for the next ones.
func (b *inbox[T]) take(spare []T) []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	items := b.items
	b.items = spare[:0]
	return items
}
