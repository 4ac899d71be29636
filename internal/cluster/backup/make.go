package backup

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// Options configures a backup.
type Options struct {
	Rate   int64                 // maximum bytes per second to read from the node; 0 means no limit
	Reader string                // name under which the node retains its log for the next backup
	Keep   int                   // number of newest backups to keep while this one is created; 0 keeps all
	Shared bool                  // the node's store and the backup are on the same disk
	Tell   func(done, all int64) // progress callback, in bytes; may be nil

	Recipients []string // age public keys to which the backup and its log are encrypted
}

// Made is the result of Make.
type Made struct {
	*Copy
	Sent   int64    // bytes of files transferred from the node
	Linked int64    // bytes of files linked from the previous backup or attempt
	Gap    bool     // some log entries between the previous backup and this one are in neither
	Gone   []string // backups that were removed; set even if this backup failed

	// OtherCluster reports that the previous backup belongs to another cluster, as it does after a
	// restore or a recovery. Gap is then set too.
	OtherCluster bool
	// OtherKeys reports that the previous backup has other Recipients. Its log is not extended, so
	// Gap is set too.
	OtherKeys bool
}

const extraSpace = 64 << 20 // for the log after the checkpoint and for file system overhead

// Make creates and verifies a backup of a node. Files that earlier backups already have are
// hard-linked. After an error, the partial backup is never listed or restored, and the next run
// reuses the files that were transferred.
func (r *Repository) Make(ctx context.Context, src Source, o Options) (made Made, err error) {
	if r.justMade = ""; o.Keep > 0 && r.accepts(ctx, src, o) {
		if made.Gone, err = r.prune(ctx, o.Keep); err != nil {
			return made, err
		}
	}
	all, err := r.readable()
	if err != nil {
		return made, err
	}
	keys := o.recipients()
	made.OtherKeys = len(all) > 0 && !slices.Equal(all[len(all)-1].Recipients, keys)
	if made.OtherKeys && len(keys) == 0 {
		return made, fmt.Errorf("the latest backup in %s is encrypted: specify --recipient, or use another directory for backups without encryption", r.dir)
	}
	m := &maker{r: r, src: src, o: o, made: &made}
	existing, err := m.findExisting(ctx, all)
	if err != nil {
		return made, err
	}
	if len(all) > 0 { // extend the previous backup's log before Begin, because an unread checkpoint expires in a minute
		_, _ = r.Grow(ctx, src, all[len(all)-1], 0, o) // closeGap reports any error
	}
	s, err := src.Begin(ctx)
	if err != nil {
		return made, fmt.Errorf("start the backup: %w", err)
	}
	defer endCheckpoint(ctx, src, s.ID)
	if len(keys) > 0 {
		if m.verifier = verifierOf(src, &s); m.verifier == nil {
			return made, fmt.Errorf("%s has version %s, which cannot verify an encrypted backup: upgrade the node first", s.Node, s.Version)
		}
	}
	if m.required, err = r.requiredEnd(&s); err != nil {
		return made, err
	}
	if len(all) > 0 {
		made.OtherCluster = all[len(all)-1].Cluster != s.Cluster
		made.Gap, err = r.closeGap(ctx, src, all[len(all)-1], &s, o)
		if errors.Is(err, ErrBehind) {
			err = outdatedSource(err)
		}
		if err != nil {
			return made, err
		}
	}
	c := &Copy{Manifest: newManifest(s, keys)}
	if c.Name, err = r.nameOf(s.Time); err != nil {
		return made, err
	}
	c.dir = r.fs.PathJoin(r.dir, c.Name+partial)
	m.shot, m.copy = s.ID, c
	if len(all) > 0 && !made.Gap {
		m.previous = all[len(all)-1]
	}
	if err := m.run(ctx, existing, len(all)); err != nil {
		if o.Shared || errors.Is(err, ErrDamaged) { // the node's clients may need the space, and damaged files must not be reused
			err = errors.Join(err, r.fs.RemoveAll(c.dir))
		}
		return made, err
	}
	made.Copy, r.justMade = c, c.Name
	sendReceipt(ctx, src, c, o)
	return made, nil
}

// accepts reports whether the existing backups allow a backup of src. Make repeats these checks and reports their
// errors. It cannot prune after them, because they write to a disk that may be full, and hold a checkpoint that expires.
func (r *Repository) accepts(ctx context.Context, src Source, o Options) bool {
	if newest, err := r.Newest(); err != nil || newest != nil && len(newest.Recipients) > 0 && len(o.Recipients) == 0 {
		return false
	}
	node, err := fetchHistory(ctx, src)
	if err != nil {
		return false
	}
	required, err := r.requiredEnd(node)
	return err == nil && node.Position >= required.index
}

// requiredEnd returns the entry that a new backup of s must reach, because a restore selects the latest backup.
// It refuses a second history of a cluster. Damaged backups count too, if their manifest is readable.
func (r *Repository) requiredEnd(s *Shot) (logEnd, error) {
	all, err := loadCopies(r.fs, r.dir, func(*Copy) error { return nil })
	if err != nil && !errors.Is(err, ErrDamaged) {
		return logEnd{}, err
	}
	for _, c := range slices.Backward(all) {
		if c.conflicts(s) {
			return logEnd{}, divergedSource(c)
		}
	}
	for _, c := range slices.Backward(all) {
		if c.Cluster == s.Cluster {
			return r.endOf(c)
		} else if DescendsFrom(c.Cluster, s.Cluster) {
			return logEnd{}, fmt.Errorf("the backup %s belongs to a cluster that has replaced this node's cluster: back up a node of that cluster, or use another directory. If that cluster is a test restore, move its backups away", c.dir)
		}
	}
	return logEnd{}, nil
}

func outdatedSource(cause error) error {
	return fmt.Errorf("the previous backup is more recent than this node: back up another node, wait until this node has caught up, or use another directory (%w)", cause)
}

func newManifest(s Shot, keys recipients) Manifest {
	s.ID, s.Verifiable = "", false
	for i, f := range s.Files {
		s.Files[i] = File{Name: f.Name, Size: f.Size, Origin: keys.origin(f.Origin)}
	}
	return Manifest{Format: keys.format(), Shot: s, Recipients: keys}
}

// A maker creates one backup.
type maker struct {
	r         *Repository
	src       Source
	verifier  Verifier // set only for an encrypted backup
	shot      string
	copy      *Copy
	o         Options
	made      *Made
	fileList  vfs.File // lists the completed files, for the next attempt
	leftovers []string // directories of earlier attempts

	previous *Copy  // the backup whose log reaches this one; may be nil
	required logEnd // see requiredEnd
}

// existingFiles holds the files that are already in the backup directory, keyed by File.Origin.
type existingFiles map[string]existingFile

type existingFile struct {
	File
	path string
}

func (m *maker) run(ctx context.Context, existing existingFiles, copies int) (err error) {
	fs, c := m.r.fs, m.copy
	if err := m.clear(existing); err != nil {
		return fmt.Errorf("remove the files of an interrupted backup: %w", err)
	}
	if err := m.checkSpace(existing, copies); err != nil {
		return err
	}
	state := fs.PathJoin(c.dir, stateDir)
	if err := disk.MakeDir(fs, state, 0o750); err != nil {
		return err
	}
	if m.fileList, err = fs.Create(fs.PathJoin(c.dir, doneFile), category); err != nil {
		return err
	}
	if err = m.link(state, existing); err == nil {
		err = m.files(ctx, state)
	}
	if err = errors.Join(err, m.fileList.Close()); err != nil {
		return err
	}
	if err := c.checkLog(fs); err != nil {
		return err
	}
	end, err := m.r.endOf(c)
	if err != nil {
		return err
	}
	// A later term may end earlier, because the backup of a stopped node can have uncommitted entries.
	if laterTerm := m.required.exact && end.term > m.required.term; !laterTerm && !end.reaches(m.required) {
		return outdatedSource(ErrBehind)
	}
	c.Verified, c.LogEnd = true, c.End().Position
	return m.finish()
}

// verify checks every record of the transferred files.
func (m *maker) verify(ctx context.Context, state string) error {
	if m.verifier == nil {
		return sourceDamage(ctx, m.copy.checkState(ctx, m.r.fs, state, io.Discard))
	}
	return m.copy.verifyAt(ctx, m.verifier, m.shot)
}

// link hard-links the existing files into the new backup and removes the directories of earlier
// attempts. At most one partial backup remains, however often backups are interrupted.
func (m *maker) link(state string, existing existingFiles) error {
	fs := m.r.fs
	for i := range m.copy.Files {
		f := &m.copy.Files[i]
		k, ok := existing[f.Origin]
		if !ok || k.Size != f.Size {
			continue
		}
		if fs.Link(k.path, fs.PathJoin(state, f.Name)) == nil {
			f.SHA256, f.EncryptedSHA256 = k.SHA256, k.EncryptedSHA256
			m.made.Linked += f.Size
			if err := m.recordFile(f); err != nil {
				return err
			}
		}
	}
	if err := errors.Join(disk.SyncDir(fs, state), m.fileList.Sync()); err != nil {
		return err
	}
	for _, name := range m.leftovers {
		if err := fs.RemoveAll(fs.PathJoin(m.r.dir, name)); err != nil {
			return fmt.Errorf("remove the files of an interrupted backup: %w", err)
		}
	}
	return nil
}

// files transfers the remaining files of the checkpoint and verifies the state. It archives the log
// concurrently, because a busy node may truncate the log in the meantime.
func (m *maker) files(ctx context.Context, state string) error {
	logged := make(chan error, 1)
	over := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o := m.o
	if m.previous != nil {
		o.Reader = "" // the node must keep the log for the previous backup, in case this one is interrupted
	}
	go func() { logged <- m.r.follow(ctx, m.src, m.copy, o, over) }()
	wg.Go(func() { m.growPrevious(ctx, over) })
	err := m.copyFiles(ctx, state)
	if err == nil {
		err = m.verify(ctx, state)
	}
	close(over)
	if err != nil {
		cancel()
	}
	if lerr := <-logged; err == nil && lerr != nil {
		err = lerr
	}
	return err
}

// growPrevious keeps archiving the log for the previous backup while the new backup is created.
// That may take hours, and if the site is lost in the meantime, only the previous backup can be
// restored.
func (m *maker) growPrevious(ctx context.Context, over <-chan struct{}) {
	if m.previous == nil {
		return
	}
	tick := time.NewTicker(m.r.growInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			if gap, err := m.r.Grow(ctx, m.src, m.previous, 0, m.o); gap || err != nil {
				return // a problem with the node or the disk also fails the new backup, which reports it
			}
		case <-over:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (m *maker) copyFiles(ctx context.Context, state string) error {
	fs := m.r.fs
	p, skip := m.o.progress(m.copy.Files)
	for i := range m.copy.Files {
		f := &m.copy.Files[i]
		if f.SHA256 == "" {
			if err := m.copyFile(ctx, f, fs.PathJoin(state, f.Name), p); err != nil {
				return fmt.Errorf("copy %s: %w", f.Name, err)
			}
			m.made.Sent += f.Size
			if err := m.recordFile(f); err != nil {
				return err
			}
		} else {
			skip(*f)
		}
	}
	return disk.SyncDir(fs, state)
}

// copyFile copies one file, sets its checksums, and reads it back.
func (m *maker) copyFile(ctx context.Context, f *File, path string, p *rateLimiter) error {
	keys, stored := recipients(m.copy.Recipients), sha256.New()
	err := writeFile(m.r.fs, path, func(w io.Writer) error {
		return keys.encrypt(io.MultiWriter(stored, w), func(w io.Writer) (err error) {
			f.SHA256, err = send(ctx, m.src, m.shot, f, w, p)
			return err
		})
	})
	if err != nil {
		return err
	}
	if len(keys) > 0 {
		f.EncryptedSHA256 = fmt.Sprintf("%x", stored.Sum(nil))
	}
	return f.checkStored(ctx, m.r.fs, path)
}

// writeFile creates a file with the output of write, and syncs it.
func writeFile(disk vfs.FS, path string, write func(io.Writer) error) error {
	to, err := disk.Create(path, category)
	if err != nil {
		return err
	}
	if err = write(&syncingFile{File: to}); err == nil {
		err = to.Sync()
	}
	return errors.Join(err, to.Close())
}

// A syncingFile syncs a file incrementally while it is written, because one large sync would delay
// the log writes of a node that uses the same disk.
type syncingFile struct {
	vfs.File
	size, written int64
	buffer        []byte // a vfs.File may modify the bytes that it writes, and an io.Writer must not
}

const flushEvery = 1 << 20

// Write implements io.Writer.
func (f *syncingFile) Write(b []byte) (int, error) {
	f.buffer = append(f.buffer[:0], b...)
	n, err := f.File.Write(f.buffer)
	if f.size += int64(n); err == nil && f.size-f.written >= flushEvery {
		f.written = f.size
		_, err = f.SyncTo(f.size)
	}
	return n, err
}

// recordFile adds a completed file to the list that a later attempt can reuse.
func (m *maker) recordFile(f *File) error {
	line, err := json.Marshal(f)
	if err == nil {
		_, err = m.fileList.Write(append(line, '\n'))
	}
	return err
}

// findExisting collects the intact files of the newest backup and of interrupted attempts.
func (m *maker) findExisting(ctx context.Context, all []*Copy) (existingFiles, error) {
	existing := existingFiles{}
	add := func(f File, dir string) {
		path := m.r.fs.PathJoin(dir, stateDir, f.Name)
		if ctx.Err() == nil && f.Origin != "" && plainName(f.Name) && f.checkStored(ctx, m.r.fs, path) == nil {
			existing[f.Origin] = existingFile{f, path}
		}
	}
	names, err := m.r.fs.List(m.r.dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if _, err := time.Parse(nameLayout+partial, name); err != nil { // other programs use the suffix too
			continue
		}
		m.leftovers = append(m.leftovers, name)
		dir := m.r.fs.PathJoin(m.r.dir, name)
		f, err := m.r.fs.Open(m.r.fs.PathJoin(dir, doneFile))
		if err != nil {
			continue // the attempt ended before it created the list
		}
		for lines := bufio.NewScanner(f); lines.Scan(); {
			var done File
			if json.Unmarshal(lines.Bytes(), &done) != nil {
				break // the last line was cut off
			}
			add(done, dir)
		}
		if err := f.Close(); err != nil {
			return nil, err
		}
	}
	if len(all) == 0 {
		return existing, ctx.Err()
	}
	// The checksums of an unverified backup may be those of damaged files.
	if newest := all[len(all)-1]; newest.Verified || newest.Check(ctx, m.r.fs, io.Discard) == nil {
		for _, f := range newest.Files {
			add(f, newest.dir)
		}
	}
	return existing, ctx.Err()
}

// clear removes the files of earlier attempts that this backup cannot reuse, because those files
// may be filling the disk.
func (m *maker) clear(existing existingFiles) error {
	disk, used := m.r.fs, map[string]bool{}
	for _, f := range m.copy.Files {
		used[existing[f.Origin].path] = true
	}
	for _, name := range m.leftovers {
		dir := disk.PathJoin(m.r.dir, name)
		names, err := disk.List(dir)
		if err != nil {
			return err
		}
		for _, name := range names {
			if name != stateDir && name != doneFile {
				err = errors.Join(err, disk.RemoveAll(disk.PathJoin(dir, name)))
			}
		}
		state := disk.PathJoin(dir, stateDir)
		names, lerr := disk.List(state)
		if lerr != nil && !errors.Is(lerr, fs.ErrNotExist) {
			err = errors.Join(err, lerr)
		}
		for _, name := range names {
			if path := disk.PathJoin(state, name); !used[path] {
				err = errors.Join(err, disk.Remove(path))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkSpace returns an error if the disk lacks the space for the files that must be transferred.
func (m *maker) checkSpace(existing existingFiles, copies int) error {
	need := int64(extraSpace)
	for _, f := range m.copy.Files {
		if k, ok := existing[f.Origin]; !ok || k.Size != f.Size {
			need += f.Size
		}
	}
	free, ok := disk.DiskUsage(m.r.fs, m.r.dir)
	if !ok || free.AvailBytes >= uint64(need) {
		return nil
	}
	hint := "free up disk space"
	if copies > 0 {
		hint += ", or remove old backups with a smaller --keep"
	}
	return fmt.Errorf("the backup needs %d MB, but %s has only %d MB free: %s", need>>20, m.r.dir, free.AvailBytes>>20, hint)
}

// finish writes the manifest and gives the backup its final name.
func (m *maker) finish() error {
	fs, c := m.r.fs, m.copy
	if err := c.writeManifest(fs); err != nil {
		return err
	}
	whole := fs.PathJoin(m.r.dir, c.Name)
	if err := errors.Join(fs.Remove(fs.PathJoin(c.dir, doneFile)), fs.Rename(c.dir, whole), disk.SyncDir(fs, m.r.dir)); err != nil {
		return err
	}
	c.dir = whole
	return nil
}
