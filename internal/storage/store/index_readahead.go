package store

import (
	"bytes"
	"errors"
	"slices"
	"sync"
)

// Limits of a readAhead.
const (
	runValues = 64
	runBytes  = 128 << 10 // a run ends with the value that reaches this size
	maxRuns   = 8
)

// A readAhead serves readers that go through the index in key order, such as a consumer of a backlog, a move and the
// scheduler. A step to the next key costs much less than a seek, which decompresses a whole block if the index is larger
// than its cache. The values must not change while the readAhead is in use.
type readAhead struct {
	mu   sync.Mutex
	runs []*run // oldest first
}

// A run holds the values that follow one key in its group (see keyGroup).
type run struct {
	from   []byte
	keys   [][]byte
	values [][]byte
	hits   int
}

func (r *run) last() []byte {
	if len(r.keys) == 0 {
		return r.from
	}
	return r.keys[len(r.keys)-1]
}

// get is index.get. The caller must not modify the result.
func (a *readAhead) get(ix *index, key []byte) ([]byte, error) {
	value, ahead := a.find(key)
	if value != nil {
		return value, nil
	}
	r := &run{from: slices.Clone(key)}
	var err error
	if ahead > 0 {
		if value, err = await(ix, func() ([]byte, error) { return r.fill(ix, ahead) }); isDamage(err) {
			r, value, err = &run{from: r.from}, nil, nil // the damage may lie ahead
		}
	}
	if value == nil && err == nil {
		value, err = ix.get(r.from)
	}
	if err == nil {
		a.add(r)
	}
	return value, err
}

// find returns the value of key if a run has it. Otherwise it returns how many further values are worth reading. That
// number follows the use of the nearest run before key, so a reader that jumps reads little in vain.
func (a *readAhead) find(key []byte) (value []byte, ahead int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var before *run
	for _, r := range a.runs {
		if i, found := slices.BinarySearchFunc(r.keys, key, bytes.Compare); found {
			r.hits++
			return r.values[i], 0
		}
		precedes := bytes.HasPrefix(r.from, keyGroup(key)) && bytes.Compare(r.last(), key) < 0
		if precedes && (before == nil || bytes.Compare(before.last(), r.last()) < 0) {
			before = r
		}
	}
	if before == nil {
		return nil, 0
	}
	if before.hits >= len(before.keys) { // its reader has finished it
		a.runs = slices.DeleteFunc(a.runs, func(r *run) bool { return r == before })
	}
	return nil, min(4*before.hits+1, runValues)
}

func (a *readAhead) add(r *run) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.runs) == maxRuns {
		a.runs = slices.Delete(a.runs, 0, 1)
	}
	a.runs = append(a.runs, r)
}

// fill returns the value of r.from, or nil if it is missing or empty, and adds up to n values that follow it to r.
func (r *run) fill(ix *index, n int) (first []byte, err error) {
	size := 0
	err = scan(ix.db, r.from, groupEnd(r.from), func(key, value []byte) error {
		switch {
		case len(value) == 0: // a hole, which may be filled later
		case bytes.Equal(key, r.from):
			first = slices.Clone(value)
		default:
			r.keys, r.values = append(r.keys, slices.Clone(key)), append(r.values, slices.Clone(value))
		}
		if size += len(value); size >= runBytes || n == 0 {
			return errStopScan
		}
		n--
		return nil
	})
	if errors.Is(err, errStopScan) {
		err = nil
	}
	return first, err
}

// groupEnd returns a key that follows all keys in the group of key, and precedes those of other groups.
func groupEnd(key []byte) []byte {
	group := keyGroup(key)
	return slices.Concat(group, bytes.Repeat([]byte{0xff}, len(key)-len(group)+1))
}
