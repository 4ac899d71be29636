package store

import (
	"io"
	"strings"

	"github.com/cockroachdb/pebble/v2"
)

// plainText removes the placeholder line that Pebble adds to the error for a damaged table.
func plainText(s string) string { return strings.ReplaceAll(s, "\n<corruption detail carrier>", "") }

// plainError applies plainText to an error of Pebble.
func plainError(err error) error {
	if err == nil || err == pebble.ErrNotFound {
		return err
	}
	if text := plainText(err.Error()); text != err.Error() {
		return causeError{text, err}
	}
	return err
}

// An indexReader is the index or a snapshot of it. Its errors have passed plainError.
type indexReader interface {
	Get(key []byte) ([]byte, io.Closer, error)
	NewIter(*pebble.IterOptions) (iterator, error)
}

type plainReader struct{ from pebble.Reader }

func (r plainReader) Get(key []byte) ([]byte, io.Closer, error) {
	v, c, err := r.from.Get(key)
	return v, c, plainError(err)
}

func (r plainReader) NewIter(o *pebble.IterOptions) (iterator, error) {
	it, err := r.from.NewIter(o)
	return iterator{it}, plainError(err)
}

type iterator struct{ *pebble.Iterator }

func (it iterator) Error() error { return plainError(it.Iterator.Error()) }
func (it iterator) Close() error { return plainError(it.Iterator.Close()) }

func (it iterator) ValueAndErr() ([]byte, error) {
	v, err := it.Iterator.ValueAndErr()
	return v, plainError(err)
}
