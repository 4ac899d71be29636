package store

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The name prefixes of the files that describe a Pebble database. One file of each kind is current.
const (
	catalogManifest       = "MANIFEST-"
	catalogManifestMarker = "marker.manifest."
)

var catalogKinds = [...]string{catalogManifest, catalogManifestMarker, "marker.format-version.", "OPTIONS-"}

// A catalog records the expected contents of those files. Pebble reads them only at startup, and takes
// a damaged end of the manifest for an interrupted write.
type catalog struct {
	dir    string
	opened atomic.Bool // the database has been opened for writing

	mu    sync.Mutex
	files [len(catalogKinds)]catalogEntry
}

// A catalogEntry describes the durable part of a file.
type catalogEntry struct {
	name     string
	size     int64
	checksum uint32
}

// catalogKind returns the position of a file's kind in catalogKinds, or -1.
func catalogKind(name string) int {
	return slices.IndexFunc(catalogKinds[:], func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

func (c *catalog) entries() [len(catalogKinds)]catalogEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.files
}

func (c *catalog) set(e catalogEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.files[catalogKind(e.name)] = e
}

// load adds the current files that Pebble did not create while it opened the database.
func (c *catalog) load(fs vfs.FS) error {
	c.opened.Store(true)
	names, err := fs.List(c.dir)
	if err != nil {
		return err
	}
	// The newest file of each kind comes first, and the markers come before the manifests.
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(b, a)) })
	for _, name := range names {
		kind, known := catalogKind(name), c.entries()
		if kind < 0 || known[kind].name != "" {
			continue
		}
		if marker := known[catalogKind(catalogManifestMarker)]; catalogKinds[kind] == catalogManifest && !strings.HasSuffix(marker.name, name) {
			continue
		}
		b, err := readFile(fs, fs.PathJoin(c.dir, name))
		if err != nil {
			return err
		}
		c.set(catalogEntry{name, int64(len(b)), crc32.Checksum(b, castagnoli)})
	}
	return nil
}

// A catalogFile is a manifest or a marker that Pebble writes.
type catalogFile struct {
	vfs.File
	fs      *indexFS
	written catalogEntry
}

// abortOn aborts an open index if err is not nil, and then does not return. Pebble would call Fatalf
// for the error, but only after it has taken its main lock again. Any read or write could then block
// forever.
func (f *catalogFile) abortOn(err error) error {
	if err != nil && f.fs.catalog.opened.Load() {
		f.fs.fatal("write %s: %w", f.written.name, err)
	}
	return err
}

func (f *catalogFile) Write(b []byte) (int, error) {
	f.written.size += int64(len(b))
	f.written.checksum = crc32.Update(f.written.checksum, castagnoli, b)
	n, err := f.File.Write(b)
	return n, f.abortOn(err)
}

func (f *catalogFile) Sync() error {
	err := f.abortOn(f.File.Sync())
	if err == nil {
		f.fs.catalog.set(f.written)
	}
	return err
}

func (f *catalogFile) Close() error { return f.abortOn(f.File.Close()) }
