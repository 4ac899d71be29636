package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"filippo.io/age"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	manifestFile = "BACKUP"
	timesFile    = "TIMES"
	doneFile     = "FILES"
	stateDir     = "state"
	logDir       = "log"
	lockFile     = "LOCK"
	partial      = ".partial"
	nameLayout   = "20060102T150405.000Z"

	format          = 1
	encryptedFormat = 2
)

// A Repository is a directory that contains backups.
type Repository struct {
	fs           vfs.FS
	dir          string
	lock         io.Closer
	growInterval time.Duration // how often the previous backup's log is extended while a new backup is created
	partLimit    partLimit     // size of one part of an archived log
	justMade     string        // the backup that Make has verified since the last pruning
}

// A Manifest describes a backup. Only PartEnds and History change after the backup is complete.
type Manifest struct {
	Format int `json:"format"`
	Shot
	Holds *store.Summary `json:"holds,omitempty"` // may be nil if Verified is false

	Verified   bool      `json:"verified,omitempty"`   // every record was intact when the backup was made
	LogEnd     wal.Index `json:"logEnd,omitempty"`     // the last archived entry at that time
	Recipients []string  `json:"recipients,omitempty"` // public keys to which the files are encrypted

	// PartEnds has the last entry in the times file of each part, or 0 if it is unknown. It reveals lost files.
	// It is written after the times file, so it can lag after a crash.
	PartEnds []wal.Index `json:"partEnds,omitempty"`
}

// A Copy is one backup of a store.
type Copy struct {
	Manifest
	Name string

	Identities  []age.Identity // private keys, which the caller sets to read an encrypted backup
	AllowDamage bool           // lets Restore accept damaged tables, and records that were already damaged on the node
	Replaces    bool           // the restored cluster stops the nodes of the original cluster for good
	Unreadable  int            // messages of damaged tables that Restore has given up; the archived log may remove some

	dir          string
	part         int    // number of the last part of the archived log, counted from 0
	times        []Mark // commit times of the archived entries; loadTimes may load only those of the last parts
	earlierMarks int    // number of elements of times that belong to parts before the last
	lostTimes    error  // set if a times file is damaged or lacks entries; a restore by entry may still succeed
	lostEnd      error  // set if the last part is corrupt and no file records its end, so that End may be too early
}

// Open opens a backup directory, creating it if necessary, and locks it until Close.
func Open(fsys vfs.FS, dir string) (*Repository, error) {
	if _, err := fsys.Stat(fsys.PathJoin(dir, manifestFile)); err == nil {
		return nil, fmt.Errorf("%s is a single backup: specify the directory that contains the backups, %s", dir, fsys.PathDir(dir))
	}
	if err := disk.MakeDir(fsys, dir, 0o750); err != nil {
		return nil, err
	}
	lock, err := fsys.Lock(fsys.PathJoin(dir, lockFile))
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, err // a file error, not a locking conflict
	}
	if errors.Is(err, syscall.ENOLCK) || errors.Is(err, errors.ErrUnsupported) {
		return nil, fmt.Errorf("%s is on a file system that does not support locks: mount it with locking enabled, or use another directory (%w)", dir, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s %w (%w)", dir, ErrBusy, err)
	}
	return &Repository{fs: fsys, dir: dir, lock: lock, growInterval: time.Minute, partLimit: defaultPartLimit}, nil
}

// Close unlocks the directory.
func (r *Repository) Close() error { return r.lock.Close() }

// Copies returns the complete backups in a directory, oldest first. dir may also be the directory
// of a single backup. If some backups are damaged, Copies returns the readable ones together with
// ErrDamaged.
func Copies(disk vfs.FS, dir string) ([]*Copy, error) {
	return loadCopies(disk, dir, func(c *Copy) error { return c.loadTimes(disk, true) })
}

// loadCopies returns the backups in a directory that can be read and for which f succeeds.
func loadCopies(disk vfs.FS, dir string, f func(*Copy) error) ([]*Copy, error) {
	load := func(disk vfs.FS, dir string) (*Copy, error) {
		c, err := load(disk, dir)
		if err == nil {
			err = f(c)
		}
		return c, err
	}
	names, err := disk.List(dir)
	if err != nil {
		return nil, err
	}
	if slices.Contains(names, manifestFile) {
		c, err := load(disk, dir)
		if err != nil {
			return nil, err
		}
		return []*Copy{c}, nil
	}
	slices.Sort(names)
	var all []*Copy
	var damaged []error
	for _, name := range names {
		if _, err := time.Parse(nameLayout, name); err != nil {
			continue
		}
		c, err := load(disk, disk.PathJoin(dir, name))
		switch {
		case err == nil:
			all = append(all, c)
		case errors.Is(err, ErrDamaged):
			damaged = append(damaged, err)
		default:
			return nil, err
		}
	}
	return all, errors.Join(damaged...)
}

// readable returns the backups that can be read. It loads only the commit times that show where the
// last backup's log ends. Damaged backups are skipped: Check reports them, and they must not
// prevent a new backup.
func (r *Repository) readable() ([]*Copy, error) {
	all, err := loadCopies(r.fs, r.dir, func(*Copy) error { return nil })
	if errors.Is(err, ErrDamaged) {
		err = nil
	}
	for err == nil && len(all) > 0 {
		last := len(all) - 1
		if err = all[last].loadTimes(r.fs, false); !errors.Is(err, ErrDamaged) {
			break
		}
		all, err = all[:last], nil
	}
	return all, err
}

// Newest returns the newest readable backup, whose log Grow should extend. It returns nil if there
// is none.
func (r *Repository) Newest() (*Copy, error) {
	all, err := r.readable()
	if err != nil || len(all) == 0 {
		return nil, err
	}
	return all[len(all)-1], nil
}

// CopiedFrom returns the node from which the newest backup in dir was taken, or "" if there is no
// backup.
func CopiedFrom(disk vfs.FS, dir string) string {
	all, _ := loadCopies(disk, dir, func(*Copy) error { return nil }) // errors are reported when the directory is opened
	if len(all) == 0 {
		return ""
	}
	return all[len(all)-1].Node
}

func load(disk vfs.FS, dir string) (*Copy, error) {
	text, err := readMetaFile(disk, dir, manifestFile)
	if err == nil && text == nil {
		err = fmt.Errorf("%w: %s has no file %s", ErrDamaged, dir, manifestFile)
	}
	if err != nil {
		return nil, err
	}
	c := &Copy{Name: disk.PathBase(dir), dir: dir}
	if c.Manifest, err = decodeManifest(text); err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	c.part = max(len(c.PartEnds)-1, 0)
	names, err := disk.List(dir)
	for _, name := range names {
		if kind, number, _ := strings.Cut(name, "-"); kind == logDir || kind == timesFile { // either may be missing
			if n, err := strconv.Atoi(number); err == nil {
				c.part = max(c.part, n-1)
			}
		}
	}
	return c, err
}

// loadTimes reads the commit times of all parts of the log. If all is false, it reads only enough
// to find the end of the log.
func (c *Copy) loadTimes(disk vfs.FS, all bool) error {
	var parts [][]Mark
	c.earlierMarks, c.lostTimes, c.lostEnd = 0, nil, nil
	for n, found := c.part, false; n >= 0 && (all || !found); n-- {
		name := partName(timesFile, n)
		text, err := readMetaFile(disk, c.dir, name)
		if err != nil && !errors.Is(err, ErrDamaged) {
			return err
		}
		var marks []Mark
		if len(text) > 0 {
			if decodeErr := json.Unmarshal(text, &marks); decodeErr != nil {
				marks, err = nil, fmt.Errorf("%w: %s: %s: %w", ErrDamaged, c.dir, name, decodeErr)
			}
		}
		if found = len(marks) > 0; err != nil {
			c.lostTimes = err
		} else if n < len(c.PartEnds) && c.PartEnds[n] > 0 && (!found || marks[len(marks)-1].Position < c.PartEnds[n]) {
			c.lostTimes = fmt.Errorf("%w: %s is missing or outdated", ErrDamaged, disk.PathJoin(c.dir, name))
		}
		if parts = append(parts, marks); n < c.part {
			c.earlierMarks += len(marks)
		}
	}
	slices.Reverse(parts)
	c.times = slices.Concat(parts...)
	if end := c.End().Position; end < c.LogEnd && c.lostTimes == nil {
		c.lostTimes = fmt.Errorf("%w: %s: the commit times end at entry %d, expected %d", ErrDamaged, c.dir, end, c.LogEnd)
	}
	var last wal.Index
	if len(c.times) == c.earlierMarks { // the last times file is missing, but its part of the log may have entries
		log, err := wal.Verify(disk, disk.PathJoin(c.dir, partName(logDir, c.part))) // Check reports other errors
		if last = log.Last; errors.Is(err, wal.ErrCorrupt) && c.part >= len(c.PartEnds) {
			_ = c.entries(disk, ^wal.Index(0), func(es []wal.Entry) error { // lostEnd reports the damage
				last = es[len(es)-1].Index
				return nil
			})
			c.lostEnd = fmt.Errorf("%w: %w", ErrDamaged, err)
		}
	}
	if last = slices.Max(append([]wal.Index{last, c.LogEnd}, c.PartEnds...)); last > c.End().Position {
		c.times = append(c.times, Mark{last, c.End().Time}) // a repeated time means an unknown time; see at
	}
	return nil
}

// addMark records a time at which an entry was the last committed entry. If an entry has several
// such times, only the first two and the latest are kept. The first may be that of a stale node; see at.
func (c *Copy) addMark(m Mark) {
	switch n := len(c.times); {
	case n > c.earlierMarks && c.times[n-1].Position == m.Position && c.times[n-1].Time.Equal(m.Time):
		return
	case n-c.earlierMarks > 2 && c.times[n-3].Position == m.Position:
		c.times = c.times[:n-1]
	}
	c.times = append(c.times, m)
}

func (c *Copy) writeManifest(disk vfs.FS) error {
	text, err := json.MarshalIndent(&c.Manifest, "", " ")
	if err != nil {
		return err
	}
	return writeMetaFile(disk, c.dir, manifestFile, append(text, '\n'))
}

func decodeManifest(text []byte) (Manifest, error) {
	var m Manifest
	if err := json.Unmarshal(text, &m); err != nil {
		return m, fmt.Errorf("%w: %s: %w", ErrDamaged, manifestFile, err)
	}
	if m.Format != format && m.Format != encryptedFormat {
		return m, fmt.Errorf("the backup has format %d, but this version supports only formats %d and %d", m.Format, format, encryptedFormat)
	}
	for _, f := range m.Files {
		if !plainName(f.Name) || f.Size < 0 {
			return m, fmt.Errorf("%w: %s lists the invalid file %q", ErrDamaged, manifestFile, f.Name)
		}
	}
	return m, nil
}

// plainName reports whether name is a simple file name that cannot escape its directory.
func plainName(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.ContainsAny(name, "/\\\x00")
}

// nameOf returns the name for a backup that starts now. The name sorts after all existing backups,
// even if the nodes' clocks disagree.
func (r *Repository) nameOf(now time.Time) (string, error) {
	names, err := r.fs.List(r.dir)
	now = now.UTC().Truncate(time.Millisecond)
	for _, name := range names {
		if t, err := time.Parse(nameLayout, strings.TrimSuffix(name, partial)); err == nil && !now.After(t) {
			now = t.Add(time.Millisecond)
		}
	}
	return now.Format(nameLayout), err
}

// End returns the last log entry that the backup covers, and a time at which that entry was the
// last committed one.
func (c *Copy) End() Mark {
	if len(c.times) == 0 {
		return Mark{c.Position, c.Time}
	}
	return c.times[len(c.times)-1]
}

// A logEnd is the last entry of a backup.
type logEnd struct {
	index wal.Index
	term  uint64
	exact bool // otherwise the backup is damaged, and both numbers are lower bounds
}

// reaches reports whether e is at least as recent as other, which belongs to the same cluster. The index alone
// proves nothing, because a former master can have any number of uncommitted entries.
func (e logEnd) reaches(other logEnd) bool {
	return e.exact && e.term >= other.term && e.index >= other.index
}

// endOf reads the end of a backup from its files. It writes nothing, because pruning must work on a full disk.
func (r *Repository) endOf(c *Copy) (logEnd, error) {
	log, err := wal.Verify(r.fs, r.fs.PathJoin(c.dir, partName(logDir, c.part)))
	if err != nil && !errors.Is(err, wal.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist) {
		return logEnd{}, fmt.Errorf("log of %s: %w", c.Name, err)
	}
	end := logEnd{index: max(log.Last, c.Position, c.LogEnd), term: max(log.Term, c.Term)}
	if stored := *c; stored.loadTimes(r.fs, false) == nil { // c keeps the times that it has loaded
		end.index = stored.End().Position
		end.exact = end.index <= max(log.Last, c.Position)
	}
	return end, nil
}

// remove removes a complete or partial backup. It renames a complete backup first, so that an
// interrupted removal leaves only a partial one.
func (r *Repository) remove(name string) error {
	path := r.fs.PathJoin(r.dir, name)
	if !strings.HasSuffix(name, partial) {
		if err := r.fs.Rename(path, path+partial); err != nil {
			return err
		}
		path += partial
		if err := disk.SyncDir(r.fs, r.dir); err != nil {
			return err
		}
	}
	return r.fs.RemoveAll(path)
}

// Prune removes the oldest backups until keep are left, and returns the names of the removed
// backups.
//
// Prune removes a backup only if a later backup is intact and comes from the same cluster. Another
// cluster may lack its messages, even if it descends from it through a restore, a recovery or a promotion.
// Nor does an earlier state or another history of the same cluster replace a backup.
func (r *Repository) Prune(keep int) (removed []string, err error) {
	return r.prune(context.Background(), keep)
}

func (r *Repository) prune(ctx context.Context, keep int) (removed []string, err error) {
	all, err := r.readable()
	if err != nil {
		return nil, err
	}
	intact := map[string]bool{r.justMade: true}
	r.justMade = ""
	replaced := func(i int) bool {
		required, err := r.endOf(all[i])
		if err != nil {
			return false
		}
		for _, later := range slices.Backward(all[i+1:]) {
			if later.Cluster != all[i].Cluster || later.mayDifferFrom(&all[i].Shot) {
				continue
			}
			if _, checked := intact[later.Name]; !checked {
				intact[later.Name] = later.loadTimes(r.fs, true) == nil && later.Check(ctx, r.fs, io.Discard) == nil
			}
			if !intact[later.Name] {
				continue
			}
			if end, err := r.endOf(later); err == nil && end.reaches(required) {
				return true
			}
		}
		return false
	}
	for i, c := range all[:max(len(all)-max(keep, 1), 0)] {
		if !replaced(i) {
			continue
		}
		if err := r.remove(c.Name); err != nil {
			return removed, err
		}
		removed = append(removed, c.Name)
	}
	return removed, nil
}

// marksUpTo returns the marks of the entries up to and including last.
func marksUpTo(marks []Mark, last wal.Index) []Mark {
	n := slices.IndexFunc(marks, func(m Mark) bool { return m.Position > last })
	if n < 0 {
		return marks
	}
	return marks[:n]
}
