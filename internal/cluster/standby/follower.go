// Package standby implements a standby site: a node that replicates another cluster and can be
// promoted to replace it. The replicated cluster is called the primary site. DESIGN.md explains the
// design.
package standby

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/sweep"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	arrivingDir  = "arriving" // receives a checkpoint of the primary site
	lockFile     = "LOCK"
	comparedFile = "COMPARED" // marks a checkpoint in arrivingDir whose history includes this node's data

	pollInterval   = 100 * time.Millisecond // polling interval once the follower has caught up
	checkpointRate = 50 << 20               // bytes per second for a checkpoint, limited to protect the primary site's clients

	unreachableIndex = wal.Index(1 << 62) // higher than any real log index
)

// retryBackoff is the delay after an error. It grows only with each failed checkpoint transfer,
// because such a transfer costs the leader work.
var retryBackoff = timing.Backoff{Min: time.Second, Max: 32 * time.Second}

// A Leader is a node of the primary site. It does not have to be the master.
type Leader struct {
	Name string // display name, without a password
	backup.Source
}

// Cluster asks the node for the ID of its cluster.
func (l Leader) Cluster(ctx context.Context) (id [16]byte, err error) {
	part, err := l.Log(ctx, unreachableIndex, "")
	if err != nil {
		return id, err
	}
	b, err := hex.DecodeString(part.Cluster)
	copy(id[:], b)
	return id, err
}

// Config configures a Follower.
type Config struct {
	FS      vfs.FS
	Dir     string // the node's store directory
	Leaders []Leader
	Store   store.Options
	Log     wal.Options
	Reader  string // name under which the primary site's nodes retain their logs for this follower
	Now     func() time.Time
	Logger  *slog.Logger
}

// A Follower replicates another cluster. Create it with Open and call Run once.
type Follower struct {
	cfg            Config
	lock           io.Closer
	store          *store.Store // guarded by mu, except for reads by Run
	log            *wal.Log
	dropped        wal.Index
	sweeps         sweep.Schedule
	primary        string          // ID of the replicated cluster; empty if it is unknown
	mayHavePartial bool            // arrivingDir may contain a partial checkpoint
	diverged       error           // once set, no checkpoint replaces the data
	compared       *Leader         // the node that has had this node's last entry, unless a request has failed since
	covered        bool            // the last checked checkpoint includes this node's data
	retryDelay     time.Duration   // delay after an error; see retryBackoff
	warned         map[string]bool // leaders whose current problem has been logged

	intact atomic.Bool // the last CheckMessages has succeeded

	mu     sync.Mutex
	st     Status
	synced wal.Index // last entry of log that is known to be on disk
}

// Status describes the progress of a Follower.
type Status struct {
	Leader   string        // node that is being read or was read last
	Position wal.Index     // last entry replicated to this node
	Last     wal.Index     // last entry known to be committed at the primary site
	Same     time.Time     // when the primary site had committed Position, by its own clock
	Ahead    time.Duration // how far the primary site's clock is ahead of the local clock, at most
	Heard    time.Time     // time of the last response; zero if there was none since the start
	Fetching bool          // a checkpoint is being transferred
	Problem  string        // why replication is stalled; empty if it is not
	Damage   string        // why the data has to be replaced; empty if it is intact
	Messages uint64
	Queues   int
	Disk     int64
	Retained int64 // the part of Disk that is retained log segments

	dated bool
}

// Dated reports whether Same comes from the primary site. Otherwise it is the start of this node, and older data may be missing.
func (s *Status) Dated() bool { return s.dated }

// Behind returns the replication lag at time now, as a duration and as a number of entries.
func (s *Status) Behind(now time.Time) (time.Duration, uint64) {
	if s.Same.IsZero() {
		return 0, 0
	}
	return max(now.Add(s.Ahead).Sub(s.Same), 0), uint64(s.Last - min(s.Position, s.Last))
}

// Open opens the replicated data in a node's directory, which may be empty.
func Open(cfg Config) (*Follower, error) {
	f := &Follower{cfg: cfg, warned: map[string]bool{}, mayHavePartial: true, retryDelay: retryBackoff.Min}
	f.st.Same = cfg.Now() // without a response, the lag is at least the time since the start
	f.sweeps = sweep.Schedule{FS: cfg.FS, Dir: f.path(disk.StateDir), Logger: cfg.Logger}
	if err := disk.MakeDir(cfg.FS, cfg.Dir, 0o750); err != nil {
		return nil, err
	}
	var err error
	if f.lock, err = cfg.FS.Lock(f.path(lockFile)); err != nil {
		return nil, fmt.Errorf("%s is in use (%w)", cfg.Dir, err)
	}
	f.primary = f.recordedPrimary()
	err = f.open()
	if err == nil && f.log == nil {
		err = f.installPending()
	}
	if err == nil && f.log == nil && (f.primary != "" || f.hasFiles(disk.StateDir) || f.hasFiles(disk.LogDir)) {
		err = fmt.Errorf("%w: the log or the state is missing", store.ErrCorrupt)
	}
	if err = f.unlessDamage(err); err != nil {
		return nil, errors.Join(fmt.Errorf("open the standby site's store: %w", err), f.Close())
	}
	return f, nil
}

// installPending installs a completely transferred checkpoint if the node was killed while
// replacing its store. Fetching the checkpoint again may be impossible, because the primary site
// may have been lost since then.
func (f *Follower) installPending() error {
	all, _ := backup.Copies(f.cfg.FS, f.path(arrivingDir)) // an incomplete checkpoint is fetched again
	if len(all) == 0 {
		return nil
	}
	if err := f.install(all[len(all)-1]); err != nil {
		return err
	}
	return f.open()
}

// install closes the store and replaces it with a checkpoint. It cannot be canceled, because a promotion
// needs a complete store.
func (f *Follower) install(c *backup.Copy) error {
	fsys := f.cfg.FS
	dir := fsys.PathJoin(f.path(arrivingDir), c.Name)
	if f.covered { // the check cannot be repeated after a crash, because Replace deletes the log first
		if err := disk.ReplaceFile(fsys, dir, comparedFile, nil, vfs.DiskWriteCategory("site")); err != nil {
			return err
		}
	}
	if err := f.closeStore(); err != nil && f.damage() == "" {
		return err
	}
	if _, err := fsys.Stat(fsys.PathJoin(dir, comparedFile)); err != nil && f.primary != "" {
		if err := f.keepFormer(); err != nil {
			return fmt.Errorf("keep the former data: %w", err)
		}
	}
	if err := f.recordHistory(&c.Shot); err != nil { // no earlier, because it could hide the damage of the former file
		return err
	}
	if err := fsys.RemoveAll(f.path(replica.WatermarkFile)); err != nil {
		return err
	}
	return c.Replace(context.Background(), fsys, f.cfg.Dir)
}

// nextFormer returns the directory for keepFormer, or an error if the node keeps too many.
func (f *Follower) nextFormer() (string, error) {
	return store.NextKept(f.cfg.FS, f.path("former-"), primaryFile)
}

// keepFormer moves the data to the subdirectory former-N, because the primary site may
// lack some of its messages. primaryFile moves last, so the next call continues an interrupted move.
func (f *Follower) keepFormer() error {
	fsys := f.cfg.FS
	to, err := f.nextFormer()
	if err != nil {
		return err
	}
	if err := disk.MakeDir(fsys, to, 0o750); err != nil {
		return err
	}
	f.cfg.Logger.Warn("The primary site was restored or recovered, or this node's data cannot be compared with it: keeping the former data. "+
		"If the primary site lacks messages, retrieve them with quorate store salvage. Then delete the directory", "directory", to)
	_ = vfs.Copy(fsys, f.path(historyFile), fsys.PathJoin(to, historyFile)) // without it, a salvage may have to select all messages
	for _, name := range []string{disk.LogDir, disk.StateDir, replica.WatermarkFile, primaryFile} {
		if err := fsys.Rename(f.path(name), fsys.PathJoin(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := errors.Join(disk.SyncDir(fsys, to), disk.SyncDir(fsys, f.cfg.Dir)); err != nil {
			return err
		}
	}
	f.primary = ""
	return nil
}

// removePartial removes the files of a checkpoint's transfer and installation, which are not needed once
// the log can be followed.
func (f *Follower) removePartial() error {
	if !f.mayHavePartial {
		return nil
	}
	f.mayHavePartial = false
	return f.removeCheckpoint()
}

func (f *Follower) removeCheckpoint() error {
	return errors.Join(f.cfg.FS.RemoveAll(f.path(arrivingDir)), f.cfg.FS.RemoveAll(f.path(replica.Restoring)))
}

func (f *Follower) path(name string) string { return f.cfg.FS.PathJoin(f.cfg.Dir, name) }

// hasFiles reports whether a subdirectory has contents, which a checkpoint would replace.
func (f *Follower) hasFiles(name string) bool {
	names, err := f.cfg.FS.List(f.path(name))
	return len(names) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist)
}

// open opens the store and the log, if both exist, and applies the log.
func (f *Follower) open() error {
	if err := f.openFiles(unreachablePeers); err != nil || f.log == nil {
		return err
	}
	return f.apply()
}

// openFiles opens the store and the log, if both exist.
func (f *Follower) openFiles(peers func() []store.Peer) error {
	for _, part := range []string{disk.StateDir, disk.LogDir} {
		if _, err := f.cfg.FS.Stat(f.path(part)); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	log, err := wal.Open(f.path(disk.LogDir), f.cfg.Log)
	if err != nil {
		return err
	}
	options := f.cfg.Store
	options.Peers = peers
	if fatal := options.Fatal; fatal != nil {
		options.Fatal = func(err error) {
			if !errors.Is(err, store.ErrCorrupt) { // Status and CanPromote report damage
				fatal(err)
			}
		}
	}
	s, err := store.Open(f.path(disk.StateDir), options)
	if err != nil {
		return errors.Join(err, log.Close())
	}
	s.SetLog(backup.Offline{Log: log})
	f.mu.Lock()
	f.store, f.log, f.synced = s, log, log.LastIndex()
	f.mu.Unlock()
	if at, _, _ := s.Applied(); at == 0 || at+1 < log.FirstIndex() || at > log.LastIndex() {
		return fmt.Errorf("%w: the log or the state has lost entries: the state is at %d, and the log has %d to %d", store.ErrCorrupt, at, log.FirstIndex(), log.LastIndex())
	}
	return errors.Join(f.recordPrimary(), replica.CheckLog(f.cfg.FS, f.cfg.Dir, log))
}

// closeStore closes the store and the log.
func (f *Follower) closeStore() error {
	f.mu.Lock()
	s, log := f.store, f.log
	f.store, f.log, f.synced = nil, nil, 0
	f.mu.Unlock()
	if s == nil {
		return nil
	}
	return errors.Join(s.Close(), log.Close())
}

// Close releases the directory. Run must have returned.
func (f *Follower) Close() error { return errors.Join(f.closeStore(), f.lock.Close()) }

// apply applies the new log entries to the store and truncates the entries that the store has made
// durable.
func (f *Follower) apply() error {
	f.mu.Lock()
	f.synced = f.log.LastIndex()
	f.mu.Unlock()
	if d := f.store.Damage(); d.Files > 0 { // an entry that needs such a file would fail the store, and so prevent a promotion
		f.Damaged(errors.New(d.Problem))
		return f.store.Failed()
	}
	if err := replica.Replay(f.log, f.store, f.log.LastIndex()); err != nil {
		return err
	}
	if err := f.store.Failed(); err != nil {
		return err
	}
	return f.truncate()
}

func (f *Follower) truncate() error {
	if low := f.store.Low(); low > f.dropped {
		f.dropped = low
		f.extendHistory(low)
		return f.log.TruncateFront(low + 1)
	}
	return nil
}

// sweep removes from the files the messages that have left. No other node reads this log, so no cut has to expire.
func (f *Follower) sweep() error {
	if f.diverged != nil { // the data is kept as it is
		return nil
	}
	plan, err := f.sweeps.Poll(f.cfg.Now(), f.store.LastErasure(), f.log.LastIndex(), func() (wal.Index, error) {
		f.dropped = 0
		return f.log.Cut()
	})
	if err != nil {
		return err
	}
	f.store.Sweep(plan.Through)
	return f.truncate()
}

// Run replicates until ctx is canceled or the local disk fails. It retries after any problem with
// the primary site or the network, because such problems may be temporary.
func (f *Follower) Run(ctx context.Context) error {
	for i := 0; ctx.Err() == nil; {
		l := &f.cfg.Leaders[i%len(f.cfg.Leaders)]
		end, err := f.step(ctx, l)
		switch own, isOwn := errors.AsType[*localError](err); {
		case isOwn:
			if f.log == nil || f.unlessDamage(own.error) != nil {
				return own.error
			}
		case err != nil:
			f.recordProblem(l, err)
			f.compared = nil
			i++
			_ = timing.Sleep(ctx, f.retryDelay)
		case end:
			_ = timing.Sleep(ctx, pollInterval)
		}
	}
	return ctx.Err()
}

// A localError is an error of this node's disk.
type localError struct{ error }

// step fetches the next part of the log or a checkpoint. It reports whether the follower has caught
// up.
func (f *Follower) step(ctx context.Context, l *Leader) (end bool, err error) {
	if f.store != nil {
		if problem := f.store.Damage().Problem; problem != "" {
			f.Damaged(errors.New(problem))
		}
	}
	if f.damage() != "" {
		return false, f.repair(ctx, l)
	}
	if f.log == nil {
		return false, f.fetchCheckpoint(ctx, l, "this node has no replicated data yet")
	}
	if err := f.sweep(); err != nil {
		return false, &localError{err}
	}
	asked := f.cfg.Now()
	part, err := f.next(ctx, l)
	if needsCheckpoint(err) {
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
			err = replica.MarkLog(f.cfg.FS, f.cfg.Dir, f.log) // before the status reports the entries
		}
		if err == nil {
			err = f.apply()
		}
		if err != nil {
			return false, &localError{err}
		}
	}
	if end = f.recordProgress(l, &part, asked); end && part.Stale { // a lagging node may have a few new entries at every request
		return false, errStale
	}
	return end, nil
}

// next reads the entries that follow the local log. If node l has truncated those entries, next
// tries the other nodes of the primary site. One of them may still have the entries, because a node
// retains its log for this follower only if the follower has been reading from it.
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
	if errors.Is(cut, backup.ErrCut) { // ErrCut does not name the node's cluster, so request an empty part, which does
		part, err = l.Log(ctx, unreachableIndex, "")
	}
	if err != nil {
		return part, err
	}
	if err = cut; err == nil {
		err = part.Follows(own, at, term)
	}
	if err == nil && f.compared != l && (!part.Stale || len(part.Entries) > 0) {
		err = f.compareLast(ctx, l)
	}
	if part.Stale && (err != nil || len(part.Entries) == 0) {
		err = errStale // even if the node belongs to a different cluster, because that cluster may be abandoned
	} else if cut == nil && part.Cluster == own && errors.Is(err, backup.ErrCut) {
		err = f.divergence(ctx, l)
	} else if err != nil && !backup.DescendsFrom(part.Cluster, own) {
		err = fmt.Errorf("%w, and this node may have the only copy of the original cluster's data. To follow the new cluster, stop this node, save a copy of %s if you need that data, and then empty that directory", errOther, f.cfg.Dir)
	}
	return part, err
}

var (
	errStale = errors.New("the node lags or has no contact with a master: other nodes may have newer data")
	errOther = errors.New("the primary site now runs an unrelated cluster")
)

// recordProgress updates the status from a response and reports whether the follower has caught up.
// The response may be as old as its request, because its transfer can take long.
func (f *Follower) recordProgress(l *Leader, p *backup.Part, asked time.Time) (end bool) {
	now, at := f.cfg.Now(), f.log.LastIndex()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.st.Problem != "" || f.st.Fetching || f.st.Heard.IsZero() {
		f.cfg.Logger.Info("Replicating from the primary site", "leader", l.Name, "position", at, "last", p.Last)
	}
	f.st.Leader, f.st.Problem, f.st.Fetching = l.Name, "", false
	f.st.Position, f.st.Last, f.st.Heard, f.st.Ahead = at, p.Last, now, p.Time.Sub(asked)
	for _, m := range p.Marks {
		f.st.Same, f.st.dated = m.Time, true
	}
	end = at >= p.Last
	if end && !p.Stale {
		f.st.Same, f.st.dated = p.Time, true
	}
	f.retryDelay = retryBackoff.Min
	clear(f.warned)
	return end
}

func (f *Follower) recordProblem(l *Leader, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.st.Problem, f.st.Fetching = l.Name+": "+err.Error(), false
	if !f.warned[l.Name] {
		f.warned[l.Name] = true
		f.cfg.Logger.Warn("Cannot replicate from the primary site; retrying", "leader", l.Name, "error", err)
	}
}

// fetchCheckpoint transfers a checkpoint from l and replaces the local store with it.
func (f *Follower) fetchCheckpoint(ctx context.Context, l *Leader, reason string) error {
	if f.diverged != nil {
		return f.diverged
	}
	f.cfg.Logger.Info("Fetching a checkpoint from the primary site", "leader", l.Name, "reason", reason)
	f.mu.Lock()
	f.st.Leader, f.st.Fetching = l.Name, f.st.Problem == ""
	f.mu.Unlock()
	r, err := backup.Open(f.cfg.FS, f.path(arrivingDir))
	if err != nil {
		return &localError{err}
	}
	f.mayHavePartial = true
	f.retryDelay = retryBackoff.Next(f.retryDelay)
	made, err := r.Make(ctx, checkedSource{l, f}, backup.Options{Reader: f.cfg.Reader, Rate: checkpointRate, Keep: 1, Tell: func(int64, int64) { f.markFetching() }})
	if err = errors.Join(err, r.Close()); err != nil {
		return err
	}
	f.retryDelay = retryBackoff.Min
	err = f.install(made.Copy)
	if err == nil {
		err = f.removePartial()
	}
	if err == nil && f.damage() != "" {
		err = ErrRepaired
	}
	if err == nil {
		f.dropped, f.compared = 0, l
		err = f.open()
	}
	if err != nil {
		return &localError{err}
	}
	return nil
}

// markFetching records that checkpoint data is arriving, and clears any earlier problem.
func (f *Follower) markFetching() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.st.Problem, f.st.Fetching = "", true
}

// Record returns a cluster record of the replicated store, or "" while there is no store.
func (f *Follower) Record(name string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.store == nil {
		return ""
	}
	return f.store.Record(name)
}

// Status returns the follower's current status.
func (f *Follower) Status() Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	st := f.st
	if f.store != nil {
		u := f.store.Usage()
		st.Messages, st.Queues, st.Disk, st.Retained = u.Messages, u.Queues, u.Disk, u.Retained
		st.Position = max(st.Position, u.Applied, f.synced)
		st.Damage = cmp.Or(st.Damage, f.store.Damage().Problem) // Run may be waiting for the primary site
	}
	return st
}
