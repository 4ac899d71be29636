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
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/durable"
	"github.com/quorate/quorate/store"
)

// Options of a copy.
type Options struct {
	Rate   int64                 // bytes a second that are read from the node at most; 0: no limit
	Reader string                // under which the node keeps its log for the next copy
	Keep   int                   // copies that may take room while this one is made, the newest; 0: all
	Shared bool                  // the node's store is on the disk of the backup
	Tell   func(done, all int64) // is told of the bytes that have come; may be nil
}

// Made is what Make did.
type Made struct {
	*Copy
	Sent   int64    // bytes of files that came from the node
	Linked int64    // bytes of files that the copy before has as well
	Gap    bool     // there is a time behind the copy before that neither of them has
	Gone   []string // copies that were removed, also if this one came to nothing
}

const extraSpace = 64 << 20 // for the log behind the checkpoint, and for what a disk keeps for itself

// Make makes a copy of a node. Files that the copies before have are linked. After an error
// nothing looks like a copy; what has come is used the next time.
func (r *Repository) Make(ctx context.Context, src Source, o Options) (made Made, err error) {
	if o.Keep > 0 {
		if made.Gone, err = r.Prune(o.Keep); err != nil {
			return made, err
		}
	}
	all, err := r.readable()
	if err != nil {
		return made, err
	}
	if len(all) > 0 { // before there is a checkpoint, which the node keeps for a minute only where nobody reads it
		_, _ = r.Grow(ctx, src, all[len(all)-1], 0, o) // what is wrong shows below
	}
	s, err := src.Begin(ctx)
	if err != nil {
		return made, fmt.Errorf("begin a copy: %w", err)
	}
	defer endCheckpoint(ctx, src, s.ID)
	if len(all) > 0 {
		made.Gap, err = r.closeGap(ctx, src, all[len(all)-1], &s, o)
		if errors.Is(err, ErrBehind) {
			err = fmt.Errorf("the copy before has more: copy another node, or wait until this one has caught up (%w)", err)
		}
		if err != nil {
			return made, err
		}
	}
	c := &Copy{}
	if c.Name, err = r.nameOf(s.Time); err != nil {
		return made, err
	}
	c.dir = r.fs.PathJoin(r.dir, c.Name+partial)
	c.Manifest = Manifest{Format: format, Shot: s}
	c.ID = ""
	m := &maker{r: r, src: src, shot: s.ID, copy: c, o: o, made: &made}
	if len(all) > 0 && !made.Gap {
		m.previous = all[len(all)-1]
	}
	if err := m.run(ctx, all); err != nil {
		if o.Shared { // the node may have given up for want of room, which its clients need
			err = errors.Join(err, r.fs.RemoveAll(c.dir))
		}
		return made, err
	}
	made.Copy = c
	return made, nil
}

// A maker makes one copy.
type maker struct {
	r         *Repository
	src       Source
	shot      string
	copy      *Copy
	o         Options
	made      *Made
	fileList  vfs.File // lists what is there, for the next attempt
	leftovers []string // directories of attempts before

	previous *Copy // whose log reaches to this one; may be nil
}

// known are files that are there already, by their origin.
type existingFiles map[string]existingFile

type existingFile struct {
	File
	path string
}

func (m *maker) run(ctx context.Context, all []*Copy) error {
	fs, c := m.r.fs, m.copy
	existing, err := m.findExisting(all)
	if err != nil {
		return err
	}
	if err := m.clear(existing); err != nil {
		return fmt.Errorf("remove what an attempt before left: %w", err)
	}
	if err := m.checkSpace(existing, len(all)); err != nil {
		return err
	}
	state := fs.PathJoin(c.dir, stateDir)
	if err := durable.MakeDir(fs, state, 0o750); err != nil {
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
	summary, err := store.Summarize(ctx, fs, state, false, io.Discard)
	if err != nil {
		return fmt.Errorf("%w: the copy cannot be read: %w", ErrDamaged, err)
	}
	c.Holds = &summary
	return m.finish()
}

// link takes over the files that are there already, and removes what attempts before left: there
// is never more than one of them, however often it is broken off.
func (m *maker) link(state string, existing existingFiles) error {
	fs := m.r.fs
	for i := range m.copy.Files {
		f := &m.copy.Files[i]
		f.SHA256 = ""
		k, ok := existing[f.Origin]
		if !ok || k.Size != f.Size {
			continue
		}
		if info, err := fs.Stat(k.path); err != nil || info.Size() != f.Size {
			continue // the disk has lost some of it
		}
		if fs.Link(k.path, fs.PathJoin(state, f.Name)) == nil {
			f.SHA256 = k.SHA256
			m.made.Linked += f.Size
			if err := m.recordFile(f); err != nil {
				return err
			}
		}
	}
	if err := errors.Join(durable.SyncDir(fs, state), m.fileList.Sync()); err != nil {
		return err
	}
	for _, name := range m.leftovers {
		if err := fs.RemoveAll(fs.PathJoin(m.r.dir, name)); err != nil {
			return fmt.Errorf("remove what an attempt before left: %w", err)
		}
	}
	return nil
}

// files brings the other files of the checkpoint, and beside them the log behind it: a node that is
// busy does not keep it for as long as the files may take.
func (m *maker) files(ctx context.Context, state string) error {
	logged := make(chan error, 1)
	over := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { logged <- m.r.follow(ctx, m.src, m.copy, m.o, over) }()
	wg.Go(func() { m.growPrevious(ctx, over) })
	err := m.copyFiles(ctx, state)
	close(over)
	if err != nil {
		cancel()
	}
	if lerr := <-logged; err == nil && lerr != nil {
		err = lerr
	}
	return err
}

// growBefore brings the log for the copy before as well: that one is restored if the site is lost
// before this one is whole, which may take hours.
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
				return // what is wrong with the node or the disk shows at this copy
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
			sum, err := m.copyFile(ctx, f, fs.PathJoin(state, f.Name), p)
			if err != nil {
				return fmt.Errorf("copy %s: %w", f.Name, err)
			}
			f.SHA256 = sum
			m.made.Sent += f.Size
			if err := m.recordFile(f); err != nil {
				return err
			}
		} else {
			skip(*f)
		}
	}
	return durable.SyncDir(fs, state)
}

// bring copies one file and makes it durable.
func (m *maker) copyFile(ctx context.Context, f *File, path string, p *rateLimiter) (string, error) {
	from, err := m.src.Read(ctx, m.shot, f.Name)
	if err != nil {
		return "", err
	}
	defer from.Close()
	to, err := m.r.fs.Create(path, category)
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(sum, &syncingFile{File: to}), p.reader(ctx, from))
	if err == nil && n != f.Size {
		err = fmt.Errorf("%d of %d bytes came", n, f.Size)
	}
	if err == nil {
		err = to.Sync()
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), errors.Join(err, to.Close())
}

// flushed has the disk write a file steadily. A big flush would be in the way of a node's log.
type syncingFile struct {
	vfs.File
	size, written int64
}

const flushEvery = 1 << 20

// Write implements io.Writer.
func (f *syncingFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	if f.size += int64(n); err == nil && f.size-f.written >= flushEvery {
		f.written = f.size
		_, err = f.SyncTo(f.size)
	}
	return n, err
}

// note says, for an attempt after this one, that a file is there.
func (m *maker) recordFile(f *File) error {
	line, err := json.Marshal(f)
	if err == nil {
		_, err = m.fileList.Write(append(line, '\n'))
	}
	return err
}

// known finds the files of the newest copy and of attempts that were broken off.
func (m *maker) findExisting(all []*Copy) (existingFiles, error) {
	existing := existingFiles{}
	add := func(f File, dir string) {
		if f.Origin != "" && f.SHA256 != "" && plainName(f.Name) {
			existing[f.Origin] = existingFile{f, m.r.fs.PathJoin(dir, stateDir, f.Name)}
		}
	}
	names, err := m.r.fs.List(m.r.dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !strings.HasSuffix(name, partial) || name == m.copy.Name+partial {
			continue
		}
		m.leftovers = append(m.leftovers, name)
		dir := m.r.fs.PathJoin(m.r.dir, name)
		f, err := m.r.fs.Open(m.r.fs.PathJoin(dir, doneFile))
		if err != nil {
			continue // it did not get so far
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
	if len(all) > 0 {
		newest := all[len(all)-1]
		for _, f := range newest.Files {
			add(f, newest.dir)
		}
	}
	return existing, nil
}

// clear removes what attempts before left and this one has no use for: it may be what fills the disk.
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

// room compares what will come with what the disk has.
func (m *maker) checkSpace(existing existingFiles, copies int) error {
	need := int64(extraSpace)
	for _, f := range m.copy.Files {
		if k, ok := existing[f.Origin]; !ok || k.Size != f.Size {
			need += f.Size
		}
	}
	free, ok := durable.Room(m.r.fs, m.r.dir)
	if !ok || free.AvailBytes >= uint64(need) {
		return nil
	}
	hint := "make room"
	if copies > 0 {
		hint += ", or remove old copies with a smaller --keep"
	}
	return fmt.Errorf("the copy needs %d MB, and %s has %d MB free: %s", need>>20, m.r.dir, free.AvailBytes>>20, hint)
}

// finish makes a copy one that counts.
func (m *maker) finish() error {
	fs, c := m.r.fs, m.copy
	text, err := json.MarshalIndent(&c.Manifest, "", " ")
	if err != nil {
		return err
	}
	if err := writeMetaFile(fs, c.dir, manifestFile, append(text, '\n')); err != nil {
		return err
	}
	whole := fs.PathJoin(m.r.dir, c.Name)
	if err := errors.Join(fs.Remove(fs.PathJoin(c.dir, doneFile)), fs.Rename(c.dir, whole), durable.SyncDir(fs, m.r.dir)); err != nil {
		return err
	}
	c.dir = whole
	return nil
}
