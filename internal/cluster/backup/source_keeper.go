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
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	checkpointIdle = time.Minute  // how long an unread checkpoint is kept
	maxCheckpoints = 4            // limited because each checkpoint may pin tables that the store has deleted
	maxMarks       = 24 * 60 * 60 // one per second for a day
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

// KeeperConfig configures a Keeper.
type KeeperConfig struct {
	FS     vfs.FS
	Dir    string // the Keeper's own directory for checkpoints, on the same disk as the store
	State  State
	Log    Log
	About  func() Shot // returns the node's identity: broker, node, cluster and version
	Near   func() bool // reports whether the node is up to date with the cluster's committed entries
	Now    func() time.Time
	Logger *slog.Logger
}

// A Keeper is the Source inside a running node. It retains the checkpoints and log entries that
// backups are reading. It is safe for concurrent use.
type Keeper struct {
	cfg KeeperConfig

	recording sync.Mutex // held while latestFile or readersFile is written; locked before mu
	latest    atomic.Pointer[latestReceipt]

	mu          sync.Mutex
	count       int
	checkpoints map[string]*checkpoint
	marks       []Mark
	readers     map[string]reader
	saved       map[string]reader // readers as last written to readersFile
	savedAt     time.Time
}

type checkpoint struct {
	dir   string
	at    wal.Index
	files map[string]int64
	used  time.Time
	users int
}

// NewKeeper returns a Keeper. The caller must call Run.
func NewKeeper(cfg KeeperConfig) *Keeper {
	k := &Keeper{cfg: cfg, checkpoints: map[string]*checkpoint{}, readers: map[string]reader{}}
	k.loadLatest()
	return k
}

// Tidy recovers from the previous run: it removes leftover checkpoints and loads the list of log
// readers. It must be called before the Keeper serves requests, and before the log is compacted.
func (k *Keeper) Tidy() {
	k.remove(k.cfg.Dir)
	k.loadReaders()
	k.cfg.Log.KeepLog(k.retainAbove(k.cfg.Now()))
}

// Run records commit times and removes idle checkpoints until ctx is canceled.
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
	k.cfg.Log.KeepLog(k.retainAbove(now))
	k.storeReaders(now)
}

// DropCheckpoint removes the checkpoint in dir, unless it is still being made. Its reader gets ErrNoShot.
func (k *Keeper) DropCheckpoint(dir string) {
	k.expire(func(s *checkpoint) bool { return s.dir == dir && s.files != nil })
}

// mark records the time at which an entry was first seen as the last committed entry.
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

// retainAbove returns the index above which readers and checkpoints still need the log. It also
// forgets idle readers.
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

// expire removes the checkpoints for which over returns true.
func (k *Keeper) expire(over func(*checkpoint) bool) {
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
}

func (k *Keeper) remove(dir string) {
	if err := k.cfg.FS.RemoveAll(dir); err != nil {
		k.cfg.Logger.Warn("Cannot remove the checkpoint of a backup", "directory", dir, "error", err)
	}
}

// Begin implements Source.
func (k *Keeper) Begin(ctx context.Context) (Shot, error) {
	k.mu.Lock()
	if len(k.checkpoints) >= maxCheckpoints {
		k.mu.Unlock()
		return Shot{}, fmt.Errorf("%d backups of this node are already in progress: try again when one has finished; an interrupted one ends after a minute", maxCheckpoints)
	}
	k.count++
	id := fmt.Sprintf("%d-%d", k.cfg.Now().UnixMilli(), k.count)
	s := &checkpoint{dir: k.cfg.FS.PathJoin(k.cfg.Dir, id), users: 1}
	k.checkpoints[id] = s
	k.mu.Unlock()
	k.cfg.Log.KeepLog(k.retainAbove(k.cfg.Now())) // retain the log after the checkpoint
	made, err := k.make(ctx, s)
	k.mu.Lock()
	defer k.mu.Unlock()
	s.users--
	s.used = k.cfg.Now()
	if err != nil {
		delete(k.checkpoints, id)
		return Shot{}, errors.Join(err, k.cfg.FS.RemoveAll(s.dir))
	}
	made.ID, made.Verifiable, made.History = id, true, k.history()
	return made, nil
}

func (k *Keeper) history() []byte {
	if log, ok := k.cfg.Log.(interface{ History() []byte }); ok {
		return log.History()
	}
	return nil
}

func (k *Keeper) make(ctx context.Context, s *checkpoint) (Shot, error) {
	if err := disk.MakeDir(k.cfg.FS, k.cfg.Dir, 0o750); err != nil {
		return Shot{}, err
	}
	made := k.cfg.About()
	if made.Cluster == "" {
		return made, errors.New("this node is not part of a cluster yet, so it has no data to back up")
	}
	var err error
	if made.Position, made.Term, _, err = k.cfg.State.CheckpointBeside(ctx, s.dir); err != nil {
		return Shot{}, err
	}
	made.Time = k.cfg.Now() // must not be earlier than the commit of Position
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
		if store.IsImmutable(name) {
			// Include the modification time, because a store that was restored from a backup may
			// have a different file with the same name and size.
			sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d %d", node, name, info.Size(), info.ModTime().UnixNano()))
			f.Origin = fmt.Sprintf("%x", sum[:16])
		}
		files = append(files, f)
	}
	return files, nil
}

// use keeps a checkpoint from expiring until release is called.
func (k *Keeper) use(id string) (s *checkpoint, release func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s = k.checkpoints[id]; s == nil || s.files == nil {
		return nil, nil, ErrNoShot
	}
	s.users++
	return s, sync.OnceFunc(func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		s.users--
		s.used = k.cfg.Now()
	}), nil
}

// Read implements Source.
func (k *Keeper) Read(_ context.Context, id, file string) (io.ReadCloser, error) {
	s, release, err := k.use(id)
	if err != nil {
		return nil, err
	}
	size, ok := s.files[file]
	if !ok {
		release()
		return nil, fmt.Errorf("%w: it has no file %q", ErrNoShot, file)
	}
	f, err := k.cfg.FS.Open(k.cfg.FS.PathJoin(s.dir, file), vfs.SequentialReadsOption)
	if err != nil {
		release()
		return nil, err
	}
	return &checkpointReader{io.LimitReader(f, size), f, release}, nil
}

// A checkpointReader keeps its checkpoint from expiring until it is closed.
type checkpointReader struct {
	io.Reader
	file    io.Closer
	release func()
}

// Close implements io.Closer.
func (r *checkpointReader) Close() error {
	r.release()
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
	stale := !k.cfg.Near() // must be checked before the last index is read
	es, last, err := k.cfg.Log.Committed(from, partBytes)
	var before uint64
	if err == nil && from-1 <= last { // an entry above last may still be replaced
		before, err = k.cfg.Log.TermOf(from - 1)
	}
	if errors.Is(err, wal.ErrCompacted) {
		err = fmt.Errorf("%w: entry %d has been truncated", ErrCut, from)
	}
	if err != nil {
		return Part{}, err
	}
	if from == historyIndex {
		es = []wal.Entry{{Index: from, Data: k.history()}}
	}
	p := Part{Cluster: k.cfg.About().Cluster, Stale: stale, Entries: es, Before: before, Last: last, Time: k.cfg.Now()}
	defer k.storeReaders(p.Time) // a new reader must survive a crash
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
