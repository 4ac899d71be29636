package store

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// A spillRemoval deletes messages from a list, using one range for each long run of adjacent
// messages.
type spillRemoval struct {
	key   uint64
	head  SpillPlace // head of the list; advances when messages at the front are deleted
	n     uint64
	bytes int64

	front SpillPlace // position of the first message
	b     *pebble.Batch
	short []SpillPlace // positions in the current run, as long as it is short
	files []bodyFile   // of all deleted messages
	first SpillPlace
	last  SpillPlace
	err   error
}

// remove deletes the messages at places, which must be sorted.
func (c *spillRemoval) remove(ix *index, places []SpillPlace) error {
	it, err := ix.db.NewIter(&pebble.IterOptions{LowerBound: spillKey(c.key, c.head), UpperBound: afterSpillList(c.key)})
	if err != nil {
		return err
	}
	c.b = ix.db.NewBatch()
	if it.First() {
		if c.front, err = spillPlaceOf(it.Key()); err == nil {
			err = c.pick(it, places)
		}
		c.endRun()
	}
	if err = errors.Join(err, c.err, it.Error(), it.Close()); err != nil {
		return errors.Join(err, c.b.Close())
	}
	return ix.db.Apply(c.b, noSync)
}

// pick visits the messages at places and seeks past the messages between them.
func (c *spillRemoval) pick(it iterator, places []SpillPlace) error {
	ok := it.SeekGE(spillKey(c.key, places[0]))
	for i := 0; ok && i < len(places); {
		p, err := spillPlaceOf(it.Key())
		if err != nil {
			return err
		}
		for i < len(places) && places[i].Less(p) {
			i++
		}
		if i < len(places) && places[i] == p {
			ok = c.take(it, p)
			i++
			continue
		}
		c.endRun()
		if i < len(places) {
			ok = it.SeekGE(spillKey(c.key, places[i]))
		}
	}
	return nil
}

// take adds the message at the iterator to the run. It moves to the next message, and reports whether there is one.
func (c *spillRemoval) take(it iterator, p SpillPlace) bool {
	v, err := it.ValueAndErr()
	c.err = errors.Join(c.err, err)
	value, err := decodeSpilled(v)
	if c.err = errors.Join(c.err, err); value.file.size > 0 {
		c.files = append(c.files, value.file)
	}
	c.n++
	c.bytes += value.size()
	if c.last == (SpillPlace{}) {
		c.first = p
	}
	c.last = p
	if len(c.short) <= shortRun {
		c.short = append(c.short, p)
	}
	return it.Next()
}

// endRun deletes the current run. A short run is deleted key by key, because a range deletion slows
// readers more than a few point deletions do.
func (c *spillRemoval) endRun() {
	if c.last == (SpillPlace{}) {
		return
	}
	if len(c.short) <= shortRun {
		for _, p := range c.short {
			c.err = errors.Join(c.err, c.b.Delete(spillKey(c.key, p), nil))
		}
	} else {
		c.err = errors.Join(c.err, c.b.DeleteRange(spillKey(c.key, c.first), afterSpillKey(c.key, c.last), nil))
	}
	if c.first == c.front {
		c.head = c.last
	}
	c.short, c.first, c.last = c.short[:0], SpillPlace{}, SpillPlace{}
}
