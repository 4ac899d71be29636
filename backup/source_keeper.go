package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/durable"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/wal"
)

const (
	checkpointIdle = time.Minute  // how long a checkpoint is kept that nobody reads
	maxCheckpoints = 4            // each may keep the room of tables that the node has given up
	maxMarks       = 24 * 60 * 60 // one a second
	noReader       = wal.Index(math.MaxUint64)
)

// A State is a node's store.
type State interface {
	CheckpointBeside(ctx context.Context, dir string) (wal.Index, uint64, []byte, error)
}

// A Log is a node's replicated log.
type Log interface {
	Committed(from wal.Index, maxBytes int) (es []wal.Entry, last wal.Index, err error)
	TermOf(i wal.Index) (uint64, error)
	KeepLog(above wal.Index)
}

// KeeperConfig is what a Keeper needs.
type KeeperConfig struct {
	FS     vfs.FS
	Dir    string // for checkpoints, on the disk of the store; a directory of the Keeper's own
	State  State
	Log    Log
	About  func() Shot // what a node says of itself: broker, node, cluster, version
	Near   func() bool // this node has been near the end of the log: what is committed here is what is committed
	Short  func() bool // clients have filled the disk; may be nil
	Now    func() time.Time
	Logger *slog.Logger
}

// A Keeper is a Source in a running node. It keeps what is being copied. Its methods may be
// called by several goroutines.
type Keeper struct {
	cfg KeeperConfig

	lowSpace bool // of Run

	mu          sync.Mutex
	count       int
	checkpoints map[string]*checkpoint
	marks       []Mark
	readers     map[string]reader
	saved       map[string]reader // as the file has them
	savedAt     time.Time
}

type checkpoint struct {
	dir   string
	at    wal.Index
	files map[string]int64
	used  time.Time
	users int
}

// NewKeeper returns a Keeper; Run runs it.
func NewKeeper(cfg KeeperConfig) *Keeper {
	return &Keeper{cfg: cfg, checkpoints: map[string]*checkpoint{}, readers: map[string]reader{}}
}

// Tidy goes on behind an earlier run, before anybody asks for something: it removes the checkpoints that are left,
// and finds out for whom the log is kept.
func (k *Keeper) Tidy() {
	k.remove(k.cfg.Dir)
	k.loadReaders()
}

// Run notes the time of what is committed, and gives up what nobody reads, until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			k.tick()
		case <-ctx.Done():
			k.expire(func(*checkpoint) bool { return true })
			return nil
		}
	}
}

func (k *Keeper) tick() {
	now := k.cfg.Now()
	if k.cfg.Near() {
		if _, last, err := k.cfg.Log.Committed(noReader, 0); err == nil {
			k.mark(Mark{last, now})
		}
	}
	k.expire(func(s *checkpoint) bool { return s.users == 0 && now.Sub(s.used) > checkpointIdle })
	k.dropOnLowSpace()
	k.cfg.Log.KeepLog(k.retainAbove(now))
	k.storeReaders(now)
}

// spare gives up all checkpoints when the disk comes to its end: they keep what the store has
// given up, and clients go first. One that is made later is wanted nevertheless.
func (k *Keeper) dropOnLowSpace() {
	wasLow := k.lowSpace
	k.lowSpace = k.cfg.Short != nil && k.cfg.Short()
	if k.lowSpace && !wasLow && k.expire(func(s *checkpoint) bool { return s.files != nil }) > 0 {
		k.cfg.Logger.Warn("The disk is nearly full: copies of this node that were being made are given up")
	}
}

// mark notes since when an entry has been the last.
func (k *Keeper) mark(m Mark) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if n := len(k.marks); n > 0 && k.marks[n-1].Position >= m.Position {
		return
	}
	if k.marks = append(k.marks, m); len(k.marks) > maxMarks {
		k.marks = append([]Mark(nil), k.marks[maxMarks/8:]...)
	}
}

// wanted returns the entry above which somebody will ask for the log.
func (k *Keeper) retainAbove(now time.Time) wal.Index {
	k.mu.Lock()
	defer k.mu.Unlock()
	low := noReader
	for name, r := range k.readers {
		if now.Sub(r.At) > readerIdle {
			delete(k.readers, name)
			continue
		}
		low = min(low, r.Has)
	}
	for _, s := range k.checkpoints {
		low = min(low, s.at)
	}
	return low
}

// expire removes checkpoints that are over, and returns how many.
func (k *Keeper) expire(over func(*checkpoint) bool) int {
	k.mu.Lock()
	var old []string
	for id, s := range k.checkpoints {
		if over(s) {
			old = append(old, s.dir)
			delete(k.checkpoints, id)
		}
	}
	k.mu.Unlock()
	for _, dir := range old {
		k.remove(dir)
	}
	return len(old)
}

func (k *Keeper) remove(dir string) {
	if err := k.cfg.FS.RemoveAll(dir); err != nil {
		k.cfg.Logger.Warn("A checkpoint that was copied is still there", "directory", dir, "error", err)
	}
}

// Begin implements Source.
func (k *Keeper) Begin(ctx context.Context) (Shot, error) {
	k.mu.Lock()
	if len(k.checkpoints) >= maxCheckpoints {
		k.mu.Unlock()
		return Shot{}, fmt.Errorf("%d copies of this node are being made: try it again when one is done", maxCheckpoints)
	}
	k.count++
	id := fmt.Sprintf("%d-%d", k.cfg.Now().UnixMilli(), k.count)
	s := &checkpoint{dir: k.cfg.FS.PathJoin(k.cfg.Dir, id), users: 1}
	k.checkpoints[id] = s
	k.mu.Unlock()
	k.cfg.Log.KeepLog(k.retainAbove(k.cfg.Now())) // what comes behind the checkpoint
	made, err := k.make(ctx, s)
	k.mu.Lock()
	defer k.mu.Unlock()
	s.users--
	s.used = k.cfg.Now()
	if err != nil {
		delete(k.checkpoints, id)
		return Shot{}, errors.Join(err, k.cfg.FS.RemoveAll(s.dir))
	}
	made.ID = id
	return made, nil
}

func (k *Keeper) make(ctx context.Context, s *checkpoint) (Shot, error) {
	if err := durable.MakeDir(k.cfg.FS, k.cfg.Dir, 0o750); err != nil {
		return Shot{}, err
	}
	made := k.cfg.About()
	if made.Cluster == "" {
		return made, errors.New("this node belongs to no cluster yet: it has nothing to copy")
	}
	var err error
	if made.Position, made.Term, _, err = k.cfg.State.CheckpointBeside(ctx, s.dir); err != nil {
		return Shot{}, err
	}
	made.Time = k.cfg.Now() // not before it was committed
	if made.Files, err = list(k.cfg.FS, s.dir, made.Cluster+made.Node); err != nil {
		return Shot{}, err
	}
	files := make(map[string]int64, len(made.Files))
	for _, f := range made.Files {
		files[f.Name] = f.Size
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	s.files, s.at = files, made.Position
	return made, nil
}

// list returns the files of a checkpoint of a node.
func list(fs vfs.FS, dir, node string) ([]File, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	var files []File
	for _, name := range names {
		info, err := fs.Stat(fs.PathJoin(dir, name))
		if err != nil {
			return nil, err
		}
		f := File{Name: name, Size: info.Size()}
		if store.Lasts(name) {
			// The time tells the files of a directory that was put back from a copy.
			sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d %d", node, name, info.Size(), info.ModTime().UnixNano()))
			f.Origin = fmt.Sprintf("%x", sum[:16])
		}
		files = append(files, f)
	}
	return files, nil
}

// Read implements Source.
func (k *Keeper) Read(_ context.Context, id, file string) (io.ReadCloser, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.checkpoints[id]
	if s == nil {
		return nil, ErrNoShot
	}
	size, ok := s.files[file]
	if !ok {
		return nil, fmt.Errorf("%w: it has no file %q", ErrNoShot, file)
	}
	f, err := k.cfg.FS.Open(k.cfg.FS.PathJoin(s.dir, file), vfs.SequentialReadsOption)
	if err != nil {
		return nil, err
	}
	s.users++
	return &checkpointReader{Reader: io.LimitReader(f, size), file: f, k: k, s: s}, nil
}

// A reading keeps a checkpoint until it is closed.
type checkpointReader struct {
	io.Reader
	file io.Closer
	k    *Keeper
	s    *checkpoint
	once sync.Once
}

// Close implements io.Closer.
func (r *checkpointReader) Close() error {
	r.once.Do(func() {
		r.k.mu.Lock()
		defer r.k.mu.Unlock()
		r.s.users--
		r.s.used = r.k.cfg.Now()
	})
	return r.file.Close()
}

// End implements Source.
func (k *Keeper) End(_ context.Context, id string) error {
	k.mu.Lock()
	s := k.checkpoints[id]
	delete(k.checkpoints, id)
	k.mu.Unlock()
	if s != nil {
		k.remove(s.dir)
	}
	return nil
}

// Log implements Source.
func (k *Keeper) Log(_ context.Context, from wal.Index, name string) (Part, error) {
	from = max(from, 1)
	stale := !k.cfg.Near() // before the end is looked at
	es, last, err := k.cfg.Log.Committed(from, partBytes)
	var before uint64
	if err == nil && from-1 <= last { // above it another entry may come to stand there
		before, err = k.cfg.Log.TermOf(from - 1)
	}
	if errors.Is(err, wal.ErrCompacted) {
		err = fmt.Errorf("%w: entry %d is gone", ErrCut, from)
	}
	if err != nil {
		return Part{}, err
	}
	p := Part{Cluster: k.cfg.About().Cluster, Stale: stale, Entries: es, Before: before, Last: last, Time: k.cfg.Now()}
	k.mu.Lock()
	defer k.mu.Unlock()
	if name = strings.TrimSpace(name); name != "" && (len(k.readers) < maxReaders || k.readers[name] != reader{}) {
		k.readers[name] = reader{Has: from - 1, At: k.cfg.Now()}
	}
	if len(es) > 0 {
		end := es[len(es)-1].Index
		for _, m := range k.marks {
			if m.Position >= from && m.Position <= end {
				p.Marks = append(p.Marks, m)
			}
		}
	}
	return p, nil
}
