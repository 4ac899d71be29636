package store

import "slices"

// The trail of a hole lists the keys that it had before its moves, and follows holeMissing in the index. A node
// that has missed those moves has its good copy under one of these keys.
const maxTrail = 8 * posKeyLen

// trailOf returns the trail of the hole with the given key.
func (ix *index) trailOf(key []byte) []byte {
	mark, _ := ix.get(holeKey(key)) // the pass over the holes reports an unreadable list
	return mark[min(len(mark), 1):]
}

// alongTrails extends a search for the holes of ix to their former keys.
func (ix *index) alongTrails(search func(keys [][]byte) []bodyCopy) func([][]byte) []bodyCopy {
	return func(keys [][]byte) []bodyCopy {
		copies, size := search(keys), 0
		for i := range copies {
			c := &copies[i]
			for former := range slices.Chunk(ix.trailOf(c.key), posKeyLen) {
				if c.body == nil && !isEnvironmental(c.err) {
					found := search([][]byte{former})[0]
					c.body, c.err = found.body, found.err
				}
			}
			if size += len(c.body); size >= answerBodies {
				return copies[:i+1]
			}
		}
		return copies
	}
}
