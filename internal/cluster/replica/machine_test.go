package replica

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
)

// toy is a deterministic Machine whose state is a hash chain over the applied batches. The checker
// records the batches. The toy writes its state to a file every few entries, as the store flushes
// its memtable generations.
type toy struct {
	fs      vfs.FS
	dir     string
	checker *checker
	name    string
	every   int
	full    atomic.Bool // checkpoints fail with ENOSPC

	mu      sync.Mutex
	state   toyState
	entry   []string // batches of the entry that is being applied
	durable toyState
	since   int
}

type toyState struct {
	Index      wal.Index
	Term       uint64
	Membership []byte
	Sum        [32]byte
}

func openToy(fs vfs.FS, dir, name string, j *checker) (*toy, error) {
	m := &toy{fs: fs, dir: dir, name: name, checker: j, every: 20}
	if err := fs.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	if d, err := fs.OpenDir(fs.PathDir(dir)); err != nil {
		return nil, err
	} else if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return nil, err
	}
	s, err := readToy(fs, fs.PathJoin(dir, "STATE"))
	if isNotExist(err) {
		return m, nil
	}
	m.state, m.durable = s, s
	return m, err
}

func readToy(fs vfs.FS, path string) (toyState, error) {
	var s toyState
	f, err := fs.Open(path)
	if err != nil {
		return s, err
	}
	b, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return s, err
	}
	return s, json.Unmarshal(b, &s)
}

func writeToy(fs vfs.FS, dir string, s toyState) error {
	b, err := json.Marshal(s)
	if err != nil {
		return err
	}
	tmp := fs.PathJoin(dir, "STATE.tmp")
	f, err := fs.Create(tmp, "toy")
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := fs.Rename(tmp, fs.PathJoin(dir, "STATE")); err != nil {
		return err
	}
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func (m *toy) Applied() (wal.Index, uint64, []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.durable.Index, m.durable.Term, m.durable.Membership
}

func (m *toy) Apply(index wal.Index, term uint64, offset int, batch []byte) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := sha256.New()
	h.Write(m.state.Sum[:])
	_ = binary.Write(h, binary.LittleEndian, []uint64{uint64(index), term, uint64(offset)})
	h.Write(batch)
	h.Sum(m.state.Sum[:0])
	name := nameOf(string(batch))
	m.entry = append(m.entry, name)
	return m.checker.before(name, index) + 1
}

func (m *toy) Settle(index wal.Index, term uint64, membership []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index != m.state.Index+1 && m.state.Index != 0 {
		m.checker.violation("%s: entry %d settled after %d", m.name, index, m.state.Index)
	}
	m.state.Index, m.state.Term = index, term
	if membership != nil {
		m.state.Membership = membership
	}
	m.checker.settled(m.name, index, term, m.state.Sum, m.entry)
	m.entry = m.entry[:0]
	if m.since++; m.since >= m.every {
		m.flushLocked()
	}
}

func (m *toy) flushLocked() {
	m.since = 0
	if writeToy(m.fs, m.dir, m.state) == nil {
		m.durable = m.state
	}
}

func (m *toy) Low() wal.Index {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.durable.Index
}

func (m *toy) Checkpoint(dir string) (wal.Index, uint64, []byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.flushLocked()
	if m.durable.Index != m.state.Index {
		return 0, 0, nil, errors.New("not flushed")
	}
	if err := m.fs.MkdirAll(dir, 0o755); err != nil {
		return 0, 0, nil, err
	}
	if err := writeBig(m.fs, dir); err != nil {
		return 0, 0, nil, err
	}
	if m.full.Load() {
		return 0, 0, nil, syscall.ENOSPC
	}
	return m.state.Index, m.state.Term, m.state.Membership, writeToy(m.fs, dir, m.state)
}

// writeBig writes a file in a subdirectory of dir. The file is identical in all checkpoints.
func writeBig(fs vfs.FS, dir string) error {
	if err := fs.MkdirAll(fs.PathJoin(dir, "sub"), 0o755); err != nil {
		return err
	}
	f, err := fs.Create(fs.PathJoin(dir, "sub", "BIG"), "toy")
	if err != nil {
		return err
	}
	_, err = f.Write(bytes.Repeat([]byte("quorate!"), 10_000))
	return errors.Join(err, f.Sync(), f.Close())
}

func (m *toy) Restore(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	s, err := readToy(m.fs, m.fs.PathJoin(dir, "STATE"))
	if err != nil {
		return err
	}
	if err := writeToy(m.fs, m.dir, s); err != nil {
		return err
	}
	m.state, m.durable, m.since = s, s, 0
	m.checker.settled(m.name, s.Index, s.Term, s.Sum, nil)
	return nil
}

func (m *toy) snapshot() toyState {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state
}

// nameOf returns a batch without the trailing dots that pad it.
func nameOf(batch string) string { return strings.TrimRight(batch, ".") }

// checker compares the machines at equal indexes. It records the applied batches and the outcomes
// that proposers received.
type checker struct {
	mu         sync.Mutex
	sums       map[wal.Index]string
	log        map[string][]wal.Index // the indexes at which each batch was applied
	acked      map[string]bool
	refused    map[string]bool
	violations []string
}

func newChecker() *checker {
	return &checker{sums: make(map[wal.Index]string), log: make(map[string][]wal.Index), acked: make(map[string]bool), refused: make(map[string]bool)}
}

func (j *checker) violation(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.violations) < 20 {
		j.violations = append(j.violations, fmt.Sprintf(format, args...))
	}
}

// before returns how often a batch occurs in the log before index.
func (j *checker) before(batch string, index wal.Index) (n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, at := range j.log[batch] {
		if at < index {
			n++
		}
	}
	return n
}

func (j *checker) settled(name string, index wal.Index, term uint64, sum [32]byte, batches []string) {
	s := fmt.Sprintf("%d/%x", term, sum[:8])
	j.mu.Lock()
	old, ok := j.sums[index]
	if !ok {
		j.sums[index] = s
		for _, b := range batches {
			j.log[b] = append(j.log[b], index)
		}
	}
	j.mu.Unlock()
	if ok && old != s {
		j.violation("%s at index %d: %s, another node had %s", name, index, s, old)
	}
}

func (j *checker) outcome(batch string, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case err == nil:
		j.acked[nameOf(batch)] = true
	case errors.Is(err, ErrRefused):
		j.refused[nameOf(batch)] = true
	}
}

// final checks the outcomes against the log. All machines must have applied the whole log.
func (j *checker) final() {
	j.mu.Lock()
	acked, never, log := j.acked, j.refused, j.log
	j.mu.Unlock()
	for b := range acked {
		if len(log[b]) != 1 {
			j.violation("confirmed batch %q was applied %d times", b, len(log[b]))
		}
	}
	for b := range never {
		if len(log[b]) != 0 {
			j.violation("refused batch %q was applied", b)
		}
	}
}
