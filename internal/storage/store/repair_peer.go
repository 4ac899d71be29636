package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A Peer passes a request to Answer on another member, and returns the result unchanged. After ErrClosed,
// the store does not wait for the repair.
type Peer func(ctx context.Context, request []byte) ([]byte, error)

// ErrNoMaster is the error of a Peer after which the store waits for the repair without a time limit.
var ErrNoMaster = errors.New("the cluster has no master")

// Requests and their answers. Numbers are varints, and keys and values follow their lengths.
//
//	'b' {key}              {isHole:1 body}, for the first keys; an empty body is not available
//	'e' index start end    exact:1 {key value}, from an index at or after that log index
const (
	requestBodies  = 'b'
	requestEntries = 'e'

	maxRequestKeys = 4096
	maxKey         = 64
	answerBodies   = 2 << 20 // bytes at which an answer with bodies ends
	answerEntries  = 15 << 20
	peerTimeout    = 5 * time.Second
)

func appendField(b, field []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

func (s *Store) ask(ctx context.Context, peer Peer, request []byte) reader {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(peerTimeout))
	defer cancel()
	answer, err := peer(ctx, request)
	if err != nil {
		return reader{Bad: true, cause: err}
	}
	s.fetched.Add(uint64(len(answer)))
	return newReader(answer)
}

// Answer serves the request of another member that repairs its store. A failed store answers too.
func (s *Store) Answer(request []byte) (answer []byte, err error) {
	r := newReader(request)
	switch kind := r.Byte(); kind {
	case requestBodies:
		var keys [][]byte
		for len(r.B) > 0 && len(keys) < maxRequestKeys {
			keys = append(keys, r.bytes(maxKey))
		}
		for _, c := range s.localCopies(keys) {
			answer = appendField(append(answer, bit(c.lost)), c.body)
		}
	case requestEntries:
		at, lo, hi := wal.Index(r.Uvarint()), r.bytes(maxKey), r.bytes(maxKey)
		if r.end() == nil && string(lo) < string(hi) {
			return s.answerEntries(at, lo, hi)
		}
		r.fail("key range %x to %x", lo, hi)
	default:
		r.fail("request of kind %d", kind)
	}
	return answer, r.end()
}

// A bodyCopy is the result of a search for a body or chunk.
type bodyCopy struct {
	key  []byte
	body []byte // nil if none was found
	lost bool   // each store that was searched has a hole
	err  error  // of a local read
}

// fetchBodies searches the peers for the first keys, and at least one. A key identifies the same
// bytes on all members at all times, so any peer can answer.
func (s *Store) fetchBodies(ctx context.Context, peers []Peer, keys [][]byte) []bodyCopy {
	copies := make([]bodyCopy, len(keys))
	for i, key := range keys {
		copies[i] = bodyCopy{key: key, lost: true}
	}
	for _, peer := range peers {
		request, wanted := []byte{requestBodies}, []int(nil)
		for i, c := range copies {
			if c.body == nil {
				request, wanted = appendField(request, c.key), append(wanted, i)
			}
		}
		if len(wanted) == 0 {
			break
		}
		r := s.ask(ctx, peer, request)
		for n, i := range wanted {
			if n > 0 && !r.Bad && len(r.B) == 0 {
				copies = copies[:i] // the answer is full
				break
			}
			hole, body := r.bool(), r.bytes(PartSize)
			copies[i].lost = copies[i].lost && hole && len(body) == 0 && !r.Bad
			if len(body) > 0 {
				copies[i].body = body
			}
		}
	}
	return copies
}

// localCopies searches this store for the first keys, and at least one.
func (s *Store) localCopies(keys [][]byte) (copies []bodyCopy) {
	s.mu.RLock()
	homes := s.mu.homes()
	s.mu.RUnlock()
	for size := 0; len(copies) < len(keys) && size < answerBodies; {
		c := bodyCopy{key: keys[len(copies)]}
		c.err = s.untilRepaired(false, func() (err error) { c.body, err = s.localCopy(homes, c.key); return err })
		if c.lost = c.err == nil && len(c.body) == 0; c.lost || c.err != nil {
			c.body = nil
		}
		copies, size = append(copies, c), size+len(c.body)
	}
	return copies
}

// localCopy reads a body or chunk by its key. It may find one that the overlay has removed.
func (s *Store) localCopy(homes map[QueueID]*queue, key []byte) ([]byte, error) {
	ix, err := s.useIndex()
	if err != nil {
		return nil, err
	}
	defer ix.users.Done()
	if !isBodyKey(key) {
		return nil, ErrNotFound
	}
	home, p, own := posOfKey(key)
	if !own {
		return s.chunk(ix, bodyIDOf(key[1:]), binary.BigEndian.Uint32(key[chunkKeyLen-4:]))
	}
	var e entry
	s.mu.RLock()
	if q := homes[home]; q != nil && q.find(p) != nil {
		e = *q.find(p)
	}
	s.mu.RUnlock()
	switch {
	case e.size == 0 || e.state&entryShared != 0:
		return ix.body(key)
	case e.state&entryMemory != 0:
		return e.memoryBody(), nil
	}
	return s.logBody(e.body, e.size)
}

// askEntries returns a peer's records in span, by key. exact means that they are those at the given
// log index, and not at a later one.
func (s *Store) askEntries(ctx context.Context, peer Peer, at wal.Index, span pebble.KeyRange) (found map[string][]byte, exact bool, err error) {
	r := s.ask(ctx, peer, appendField(appendField(binary.AppendUvarint([]byte{requestEntries}, uint64(at)), span.Start), span.End))
	found, exact = make(map[string][]byte), r.bool()
	for len(r.B) > 0 {
		key := r.string(maxKey)
		found[key] = r.bytes(answerEntries)
	}
	return found, exact, r.end()
}

func (s *Store) answerEntries(at wal.Index, lo, hi []byte) ([]byte, error) {
	if applied, _, _ := s.Applied(); s.Low() < at && at <= applied {
		if _, err := s.atState(func(*index, metaRecord) error { return nil }); err != nil {
			return nil, err
		}
	}
	ix, err := s.useIndex()
	if err != nil {
		return nil, err
	}
	defer ix.users.Done()
	return await(ix, func() ([]byte, error) {
		// A repair invalidates Pebble's snapshots, so the meta record is read before and after the scan.
		var before, after state
		if err := readMeta(ix.db, &before); err != nil || before.applied < at {
			return nil, errors.Join(err, fmt.Errorf("the index is at entry %d, not yet at %d", before.applied, at))
		}
		answer, cleaned := []byte{0}, ix.checkCleaned() == nil
		err := scan(ix.db, lo, hi, func(k, v []byte) error {
			if answer = appendField(appendField(answer, k), v); len(answer) > answerEntries {
				return fmt.Errorf("the range of entries is %w", ErrTooLarge)
			}
			return nil
		})
		err = errors.Join(err, readMeta(ix.db, &after))
		answer[0] = bit(after.applied == at && cleaned)
		return answer, err
	})
}
