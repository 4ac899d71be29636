// Package site lets a node follow another cluster, and take its place. DESIGN.md has the reasons.
package site

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/backup"
	"github.com/quorate/quorate/durable"
	"github.com/quorate/quorate/internal/storedir"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/wal"
)

const (
	arrivingDir = "arriving" // a checkpoint of the first site
	lockFile    = "LOCK"

	pollInterval   = 100 * time.Millisecond // between looks at a log of which everything is there
	retryInterval  = time.Second            // after an error
	checkpointRate = 50 << 20               // bytes of a checkpoint a second: the clients of the first site go first

	unreachableIndex = wal.Index(1 << 62) // no log gets there
)

// A Leader is a node of the cluster that is followed.
type Leader struct {
	Name string // as it is shown; without a password
	backup.Source
}

// Config of a Follower.
type Config struct {
	FS      vfs.FS
	Dir     string // of the node's store
	Leaders []Leader
	Store   store.Options
	Log     wal.Options
	Reader  string // under which the leaders keep their log for this node
	Now     func() time.Time
	Logger  *slog.Logger
}

// A Follower follows another cluster. Open makes it, Run runs it, once.
type Follower struct {
	cfg            Config
	lock           io.Closer
	store          *store.Store // guarded by mu where Run is not the reader
	log            *wal.Log
	dropped        wal.Index
	mayHavePartial bool            // a checkpoint may be there that did not arrive as a whole
	failedFetches  int             // checkpoints that did not arrive, in a row: each is work for its leader
	warned         map[string]bool // leaders of whose trouble the log has a line

	mu sync.Mutex
	st Status
}

// Status tells how a Follower does.
type Status struct {
	Leader   string        // that is read, or was last
	Position wal.Index     // last entry that is here
	Last     wal.Index     // last entry that the first site had committed, as far as is known
	Same     time.Time     // when the first site had committed what is here, by its own clock …
	Ahead    time.Duration // … which is so much ahead of the clock here
	Heard    time.Time     // when it was heard last; zero: not since the start
	Fetching bool          // it begins again with a checkpoint
	Problem  string        // why nothing comes; empty: it does
	Messages uint64
	Queues   int
	Disk     int64
}

// Behind returns how much time of the first site is missing at a moment, and how many entries.
func (s *Status) Behind(now time.Time) (time.Duration, uint64) {
	if s.Same.IsZero() {
		return 0, 0
	}
	return max(now.Add(s.Ahead).Sub(s.Same), 0), uint64(s.Last - min(s.Position, s.Last))
}

// Open opens what the directory of a node has of another cluster. It may be empty.
func Open(cfg Config) (*Follower, error) {
	f := &Follower{cfg: cfg, warned: map[string]bool{}, mayHavePartial: true}
	f.st.Same = cfg.Now() // it is behind for so long at least, if nothing is heard
	if err := durable.MakeDir(cfg.FS, cfg.Dir, 0o750); err != nil {
		return nil, err
	}
	var err error
	if f.lock, err = cfg.FS.Lock(f.path(lockFile)); err != nil {
		return nil, fmt.Errorf("%s is in use (%w)", cfg.Dir, err)
	}
	err = f.open()
	if err == nil && f.log == nil {
		err = f.installPending()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open what was followed: %w", err), f.Close())
	}
	return f, nil
}

// settle opens the checkpoint that has come, if this node was killed while that took the place of its
// store: the first site may be lost since.
func (f *Follower) installPending() error {
	all, _ := backup.Copies(f.cfg.FS, f.path(arrivingDir)) // what is not whole comes again
	if len(all) == 0 {
		return nil
	}
	if err := all[len(all)-1].Replace(context.Background(), f.cfg.FS, f.cfg.Dir); err != nil {
		return err
	}
	return f.open()
}

// forget removes what has come of a checkpoint: the log goes on without it.
func (f *Follower) removePartial() error {
	if !f.mayHavePartial {
		return nil
	}
	f.mayHavePartial = false
	return f.cfg.FS.RemoveAll(f.path(arrivingDir))
}

func (f *Follower) path(name string) string { return f.cfg.FS.PathJoin(f.cfg.Dir, name) }

// open opens store and log, if both are there.
func (f *Follower) open() error {
	for _, part := range []string{storedir.State, storedir.Log} {
		if _, err := f.cfg.FS.Stat(f.path(part)); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	log, err := wal.Open(f.path(storedir.Log), f.cfg.Log)
	if err != nil {
		return err
	}
	s, err := store.Open(f.path(storedir.State), f.cfg.Store)
	if err != nil {
		return errors.Join(err, log.Close())
	}
	s.SetLog(readOnlyLog{log})
	f.mu.Lock()
	f.store, f.log = s, log
	f.mu.Unlock()
	return f.apply()
}

// shut closes store and log.
func (f *Follower) closeStore() error {
	f.mu.Lock()
	s, log := f.store, f.log
	f.store, f.log = nil, nil
	f.mu.Unlock()
	if s == nil {
		return nil
	}
	return errors.Join(s.Close(), log.Close())
}

// Close releases the directory. Run must have returned.
func (f *Follower) Close() error { return errors.Join(f.closeStore(), f.lock.Close()) }

// apply applies what the log has behind the state.
func (f *Follower) apply() error {
	if err := replica.Replay(f.log, f.store, f.log.LastIndex()); err != nil {
		return err
	}
	if err := f.store.Failed(); err != nil {
		return err
	}
	if low := f.store.Low(); low > f.dropped {
		f.dropped = low
		return f.log.TruncateFront(low + 1)
	}
	return nil
}

// Run follows until ctx ends. It returns an error of the own disk only: whatever is wrong with
// the other cluster or the line to it may end.
func (f *Follower) Run(ctx context.Context) error {
	for i := 0; ctx.Err() == nil; {
		l := &f.cfg.Leaders[i%len(f.cfg.Leaders)]
		end, err := f.step(ctx, l)
		var own *localError
		switch {
		case errors.As(err, &own):
			return own.error
		case err != nil:
			f.recordProblem(l, err)
			i++
			wait(ctx, retryInterval<<min(f.failedFetches, 5))
		case end:
			wait(ctx, pollInterval)
		}
	}
	return ctx.Err()
}

// An ownError is one of this node's disk.
type localError struct{ error }

// step brings the next part of the log, or a checkpoint, and reports whether that was all.
func (f *Follower) step(ctx context.Context, l *Leader) (end bool, err error) {
	if f.log == nil {
		return false, f.fetchCheckpoint(ctx, l, "this node has nothing of it yet")
	}
	part, err := f.next(ctx, l)
	if errors.Is(err, backup.ErrCut) {
		return false, f.fetchCheckpoint(ctx, l, err.Error())
	}
	if err != nil {
		return false, err
	}
	if err := f.removePartial(); err != nil {
		return false, &localError{err}
	}
	if n := len(part.Entries); n > 0 {
		last := part.Entries[n-1]
		err := f.log.Append(&wal.State{Term: last.Term, Commit: last.Index}, part.Entries)
		if err == nil {
			err = f.log.Sync()
		}
		if err == nil {
			err = f.apply()
		}
		if err != nil {
			return false, &localError{err}
		}
	}
	return f.recordProgress(l, &part), nil
}

// next reads what comes behind the own log. Only the node that was read last keeps its log for
// this one: where l has dropped it, another one may have it.
func (f *Follower) next(ctx context.Context, l *Leader) (backup.Part, error) {
	part, err := f.read(ctx, l)
	for i := 0; i < len(f.cfg.Leaders) && errors.Is(err, backup.ErrCut); i++ {
		if other := &f.cfg.Leaders[i]; other != l {
			if p, oerr := f.read(ctx, other); oerr == nil {
				return p, nil
			}
		}
	}
	return part, err
}

func (f *Follower) read(ctx context.Context, l *Leader) (backup.Part, error) {
	at := f.log.LastIndex()
	term, err := f.log.Term(at)
	if err != nil {
		return backup.Part{}, &localError{err}
	}
	_, _, membership := f.store.Applied()
	cluster, err := replica.ClusterOf(membership)
	if err != nil {
		return backup.Part{}, &localError{err}
	}
	own := hex.EncodeToString(cluster[:])
	part, err := l.Log(ctx, at+1, f.cfg.Reader)
	cut := err
	if errors.Is(cut, backup.ErrCut) { // that does not say whose log it is; an empty part of it does
		part, err = l.Log(ctx, unreachableIndex, "")
	}
	if err != nil {
		return part, err
	}
	if err = cut; err == nil {
		err = part.Follows(own, at, term)
	}
	if part.Stale && (err != nil || len(part.Entries) == 0) {
		err = errStale // also if it is of another cluster: nobody may be with it any more
	} else if err != nil && !backup.CameOutOf(part.Cluster, own) {
		err = fmt.Errorf("%w, and this node may have the only copy of the former one. To follow the new one, stop this node and empty %s", errOther, f.cfg.Dir)
	}
	return part, err
}

var (
	errStale = errors.New("this node hears of no master: others may have more")
	errOther = errors.New("a cluster that did not come out of the followed one is there now")
)

// heard notes how far the follower is.
func (f *Follower) recordProgress(l *Leader, p *backup.Part) (end bool) {
	now, at := f.cfg.Now(), f.log.LastIndex()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.st.Problem != "" || f.st.Fetching || f.st.Heard.IsZero() {
		f.cfg.Logger.Info("This node follows another cluster", "leader", l.Name, "position", at, "last", p.Last)
	}
	f.st.Leader, f.st.Problem, f.st.Fetching = l.Name, "", false
	f.st.Position, f.st.Last, f.st.Heard, f.st.Ahead = at, p.Last, now, p.Time.Sub(now)
	for _, m := range p.Marks {
		f.st.Same = m.Time
	}
	end = at >= p.Last
	if end && !p.Stale {
		f.st.Same = p.Time
	}
	f.failedFetches = 0
	clear(f.warned)
	return end
}

func (f *Follower) recordProblem(l *Leader, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.st.Problem, f.st.Fetching = l.Name+": "+err.Error(), false
	if !f.warned[l.Name] {
		f.warned[l.Name] = true
		f.cfg.Logger.Warn("Nothing comes from the cluster that this node follows; it is tried again", "leader", l.Name, "error", err)
	}
}

// begin takes a checkpoint in place of what is here.
func (f *Follower) fetchCheckpoint(ctx context.Context, l *Leader, reason string) error {
	f.cfg.Logger.Info("This node begins with a checkpoint of the cluster that it follows", "leader", l.Name, "reason", reason)
	f.mu.Lock()
	f.st.Leader, f.st.Fetching = l.Name, f.st.Problem == ""
	f.mu.Unlock()
	r, err := backup.Open(f.cfg.FS, f.path(arrivingDir))
	if err != nil {
		return &localError{err}
	}
	f.mayHavePartial = true
	f.failedFetches++
	made, err := r.Make(ctx, l, backup.Options{Reader: f.cfg.Reader, Rate: checkpointRate, Keep: 1, Tell: func(int64, int64) { f.markFetching() }})
	if err = errors.Join(err, r.Close()); err != nil {
		return err
	}
	f.failedFetches = 0
	if err := f.closeStore(); err != nil {
		return &localError{err}
	}
	// Whoever promotes this node now wants a store that is whole.
	err = made.Replace(context.WithoutCancel(ctx), f.cfg.FS, f.cfg.Dir)
	if err == nil {
		err = f.removePartial()
	}
	if err == nil {
		f.dropped = 0
		err = f.open()
	}
	if err != nil {
		return &localError{err}
	}
	return nil
}

// comes notes that a checkpoint is on its way, after trouble as well.
func (f *Follower) markFetching() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.st.Problem, f.st.Fetching = "", true
}

// Status returns how the follower does.
func (f *Follower) Status() Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	st := f.st
	if f.store != nil {
		u := f.store.Usage()
		st.Messages, st.Queues, st.Disk = u.Messages, u.Queues, u.Disk
		st.Position = max(st.Position, u.Applied)
	}
	return st
}

func wait(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// reading is the log of a store that nobody can propose to.
type readOnlyLog struct{ *wal.Log }

// Propose refuses.
func (readOnlyLog) Propose(_ []byte, done func(any, error)) { done(nil, store.ErrRefused) }

// Entry reads an entry for the store.
func (l readOnlyLog) Entry(i wal.Index) ([]byte, error) {
	es, err := l.Entries(i, i+1, 0)
	if err != nil {
		return nil, err
	}
	return es[0].Data, nil
}
