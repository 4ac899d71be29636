package store

import (
	"io"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// A database is a Pebble database whose reads see an excision atomically. Pebble removes the excised
// keys shortly before it makes the ingested ones visible, and a read in between finds neither.
type database struct {
	*pebble.DB
	aborted <-chan struct{}
	excised atomic.Pointer[chan struct{}] // closed when the latest excision has ended; nil before the first
}

// excise runs f, which excises keys. Only the writer calls it.
func (d *database) excise(f func() error) error {
	ended := make(chan struct{})
	defer close(ended)
	d.excised.Store(&ended)
	return plainError(f())
}

// awaitExcision waits for the latest excision, and returns its identity.
func (d *database) awaitExcision() *chan struct{} {
	ended := d.excised.Load()
	if ended != nil {
		select {
		case <-*ended:
		case <-d.aborted: // the manifest was not written, so the old keys remain
		}
	}
	return ended
}

func (d *database) Get(key []byte) ([]byte, io.Closer, error) {
	for {
		before := d.awaitExcision()
		if value, c, err := (plainReader{d.DB}).Get(key); err == nil || d.excised.Load() == before {
			return value, c, err
		}
	}
}

func (d *database) NewIter(o *pebble.IterOptions) (iterator, error) {
	for {
		before := d.awaitExcision()
		it, err := plainReader{d.DB}.NewIter(o)
		if err != nil || d.excised.Load() == before {
			return it, err
		}
		_ = it.Close() // it has read nothing
	}
}
