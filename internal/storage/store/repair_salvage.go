package store

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// A salvager reads keys directly from the tables. Pebble fails each read in the key range of a damaged
// block, although that range may span a whole backlog in other tables.
type salvager struct {
	*fileRepair
	tables []*salvagedTable // newest first
}

type salvagedTable struct {
	pebble.KeyRange
	name    string
	useless bool // damaged, so that it cannot be opened
	reader  *sstable.Reader
	keys    sstable.Iterator
}

// salvage returns a salvager for the keys in span. The caller must close it.
func (r *fileRepair) salvage(span pebble.KeyRange) (*salvager, error) {
	levels, err := r.ix.db.SSTables()
	s := &salvager{fileRepair: r}
	for _, level := range levels {
		slices.SortFunc(level, func(a, b pebble.SSTableInfo) int { return cmp.Compare(b.LargestSeqNum, a.LargestSeqNum) })
		for i := range level {
			if keys := tableRange(&level[i]); span.OverlapsKeyRange(bytes.Compare, keys) {
				s.tables = append(s.tables, &salvagedTable{KeyRange: keys, name: tableName(&level[i])})
			}
		}
	}
	return s, err
}

// get returns the newest readable value of key, or nil. It ignores deletions, so the caller needs
// other evidence that the key exists.
func (s *salvager) get(key []byte) ([]byte, error) {
	for _, t := range s.tables {
		if t.useless || !inRange(t.KeyRange, key) {
			t.close()
		} else if value, err := s.read(t, key); len(value) > 0 || err != nil && !isDamage(err) {
			return value, err
		}
	}
	return nil, nil
}

// next returns the first sequence number from p to end at which a table may have a readable key. With
// unreadable, it also stops in a damaged block. The positions of a lane can be billions apart.
func (s *salvager) next(home QueueID, part byte, p Pos, end Seq, unreadable bool) (Seq, error) {
	key := func(seq Seq) []byte { return appendPosKey(nil, home, part, Pos{p.Lane, seq}) }
	endAt := func(reached func(key []byte) bool) {
		end = p.Seq + Seq(sort.Search(int(end-p.Seq), func(i int) bool { return reached(key(p.Seq + Seq(i))) }))
	}
	from := key(p.Seq)
	for _, t := range s.tables {
		if end == p.Seq {
			break
		}
		switch first, damage := s.seek(t, from); {
		case first != nil:
			endAt(func(key []byte) bool { return bytes.Compare(key, first) >= 0 })
		case damage == nil:
		case !isDamage(damage):
			return 0, damage
		case unreadable:
			return p.Seq, nil
		default: // the error names the offset of the block
			endAt(func(key []byte) bool { _, err := s.seek(t, key); return err == nil || err.Error() != damage.Error() })
		}
	}
	return end, nil
}

// seek returns the first key that t may have at or after key, or nil.
func (s *salvager) seek(t *salvagedTable, key []byte) ([]byte, error) {
	if !inRange(t.KeyRange, key) {
		if t.close(); bytes.Compare(key, t.Start) < 0 {
			return t.Start, nil
		}
		return nil, nil
	}
	if err := s.load(t); err != nil {
		return nil, err
	}
	if kv := t.keys.SeekGE(key, 0); kv != nil {
		return kv.K.UserKey, nil
	}
	return nil, t.keys.Error()
}

// load opens t if it is closed.
func (s *salvager) load(t *salvagedTable) (err error) {
	if t.reader == nil {
		if t.reader, err = s.open(t.name); err != nil {
			t.useless = isDamage(err)
			return err
		}
	}
	if t.keys == nil {
		keys, err := t.reader.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
		if err != nil {
			return err
		}
		t.keys = keys
	}
	return nil
}

func (s *salvager) read(t *salvagedTable, key []byte) (value []byte, err error) {
	if err := s.load(t); err != nil {
		return nil, err
	}
	kv := t.keys.SeekGE(key, 0)
	if kv == nil || !bytes.Equal(kv.K.UserKey, key) || kv.Kind() != pebble.InternalKeyKindSet && kv.Kind() != pebble.InternalKeyKindSetWithDelete {
		return nil, t.keys.Error()
	}
	value, _, err = kv.Value(nil)
	return bytes.Clone(value), err
}

func (s *salvager) open(name string) (*sstable.Reader, error) {
	path := s.s.fs.PathJoin(s.ix.dir, name)
	f, err := s.s.fs.Open(path)
	if err != nil {
		if damaged, _ := s.ix.damage.paths(); slices.Contains(damaged, path) {
			err = &fileError{path: path, cause: err}
		}
		return nil, err // if a compaction has removed the table, the next attempt finds its successor
	}
	var reader *sstable.Reader
	readable, err := sstable.NewSimpleReadable(watchedFile{f, path, &s.ix.damage})
	if err == nil {
		reader, err = sstable.NewReader(s.ctx, readable, sstable.ReaderOptions{})
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return reader, nil
}

func (s *salvager) close() {
	for _, t := range s.tables {
		t.close()
	}
}

// close ignores errors, because the table was only read.
func (t *salvagedTable) close() {
	if t.keys != nil {
		_ = t.keys.Close()
	}
	if t.reader != nil {
		_ = t.reader.Close()
	}
	t.keys, t.reader = nil, nil
}

// entry returns an entry whose body or reference proves that the message is pending, or nil. Its
// delivery count may be outdated.
func (s *salvager) entry(key []byte) ([]byte, error) {
	value, err := s.get(key)
	if value == nil || err != nil {
		return nil, err
	}
	e, err := decodeEntry(value)
	if err != nil {
		return nil, err
	}
	home, p, _ := posOfKey(key)
	proof := appendPosKey(nil, home, inBodies, p)
	if e.shared {
		proof = appendRefKey(nil, e.body, queueRef(home, p))
	}
	if _, err = s.ix.get(proof); errors.Is(err, pebble.ErrNotFound) || isDamage(err) {
		return nil, nil
	}
	return value, err
}
