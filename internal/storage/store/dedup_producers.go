package store

import (
	"encoding/binary"
	"slices"
)

// ProducerWindow is the number of a producer's most recent sequence numbers that duplicate
// detection covers.
const ProducerWindow = windowSize

const windowSize = 2048

// defaultProducers is the number of producers tracked until a Limits operation changes it. The
// limit is part of the replicated state.
const defaultProducers = 4096

// A window records which of a producer's recent sequence numbers were accepted. Bit n of the bitmap
// represents sequence number last-n. Trailing zero words are omitted, because most producers send
// only a few messages.
type window struct {
	name   string
	last   uint64
	use    uint64 // value of producers.clock at the last use
	bitmap []uint64

	newer, older *window
	generation   uint64 // number of the last generation that changed the window
}

// seen reports whether sequence number seq was accepted before. It returns false for a number that
// is too old for the window, because delivering a duplicate is better than losing a message.
func (w *window) seen(seq uint64) bool {
	if seq > w.last {
		return false
	}
	back := w.last - seq
	return back/64 < uint64(len(w.bitmap)) && w.bitmap[back/64]&(1<<(back%64)) != 0
}

func (w *window) mark(seq uint64) {
	if seq > w.last {
		w.shift(seq - w.last)
		w.last = seq
	}
	back := w.last - seq
	if back >= windowSize {
		return
	}
	if word := int(back / 64); word >= len(w.bitmap) {
		w.bitmap = append(w.bitmap, make([]uint64, word+1-len(w.bitmap))...)
	}
	w.bitmap[back/64] |= 1 << (back % 64)
}

// shift advances the window by n sequence numbers.
func (w *window) shift(n uint64) {
	if n >= windowSize {
		w.bitmap = w.bitmap[:0]
		return
	}
	words, bits := int(n/64), n%64
	old := len(w.bitmap)
	if old == 0 {
		return
	}
	size := min(old+words+1, windowSize/64)
	w.bitmap = append(w.bitmap, make([]uint64, size-old)...)
	for i := size - 1; i >= 0; i-- {
		var v uint64
		if i >= words {
			v = w.bitmap[i-words] << bits
		}
		if bits > 0 && i > words {
			v |= w.bitmap[i-words-1] >> (64 - bits)
		}
		w.bitmap[i] = v
	}
	w.trim()
}

// trim drops the trailing zero words of the bitmap.
func (w *window) trim() {
	n := len(w.bitmap)
	for n > 0 && w.bitmap[n-1] == 0 {
		n--
	}
	w.bitmap = w.bitmap[:n]
}

// sealed returns a copy of the window that later calls of Apply do not change.
func (w *window) sealed() window {
	return window{name: w.name, last: w.last, use: w.use, bitmap: slices.Clone(w.bitmap)}
}

// append encodes the window: the record version, the fields last and use as varints, the number of
// words in the bitmap, and the words.
func (w *window) append(b []byte) []byte {
	b = append(b, recordVersion)
	b = binary.AppendUvarint(b, w.last)
	b = binary.AppendUvarint(b, w.use)
	b = append(b, byte(len(w.bitmap)))
	for _, v := range w.bitmap {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	return b
}

func decodeWindow(name string, b []byte) (*window, error) {
	r := newReader(b)
	r.version()
	w := &window{name: name, last: r.Uvarint(), use: r.Uvarint()}
	n := int(r.Byte())
	if n > windowSize/64 {
		r.fail("window of %d words", n)
	}
	if words := r.Take(uint64(n) * 8); words != nil {
		w.bitmap = make([]uint64, n)
		for i := range w.bitmap {
			w.bitmap[i] = binary.LittleEndian.Uint64(words[8*i:])
		}
		w.trim()
	}
	return w, r.end()
}

// producers holds the producer windows and evicts the least recently used. The order of use follows
// the log, so every node evicts the same windows.
type producers struct {
	byName   map[string]*window
	families map[string][]*window // see Variant
	newest   *window
	oldest   *window
	clock    uint64
	limit    uint64
}

func newProducers() producers {
	return producers{byName: make(map[string]*window), families: make(map[string][]*window), limit: defaultProducers}
}

// find returns the window of a producer, or nil.
func (p *producers) find(name []byte) *window { return p.byName[string(name)] }

func (p *producers) insert(w *window) {
	p.byName[w.name] = w
	if f, ok := familyOf(w.name); ok {
		p.families[f] = append(p.families[f], w)
	}
}

// touch marks w as the most recently used window. If w is nil, it creates the window.
func (p *producers) touch(w *window, name []byte) *window {
	if w == nil {
		w = &window{name: string(name)}
		p.insert(w)
	} else if p.newest != w {
		p.unlink(w)
	}
	p.clock++
	w.use = p.clock
	p.push(w)
	return w
}

// push links w as the most recently used window, unless it already is.
func (p *producers) push(w *window) {
	if p.newest == w {
		return
	}
	w.older = p.newest
	if p.newest != nil {
		p.newest.newer = w
	}
	p.newest = w
	if p.oldest == nil {
		p.oldest = w
	}
}

func (p *producers) unlink(w *window) {
	if w.newer != nil {
		w.newer.older = w.older
	} else {
		p.newest = w.older
	}
	if w.older != nil {
		w.older.newer = w.newer
	} else {
		p.oldest = w.newer
	}
	w.newer, w.older = nil, nil
}

// Limits returns the maximum numbers of producers and message IDs that duplicate detection
// remembers.
func (s *Store) Limits() (producers, ids uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.producers.limit, s.mu.sentIDs.limit
}

// evict removes the least recently used windows above the limit and calls removed for each.
func (p *producers) evict(removed func(name string)) {
	for uint64(len(p.byName)) > p.limit {
		w := p.oldest
		p.unlink(w)
		delete(p.byName, w.name)
		if f, ok := familyOf(w.name); ok {
			if p.families[f] = slices.DeleteFunc(p.families[f], func(o *window) bool { return o == w }); len(p.families[f]) == 0 {
				delete(p.families, f)
			}
		}
		removed(w.name)
	}
}
