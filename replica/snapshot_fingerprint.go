package replica

import (
	"crypto/sha256"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A fingerprint is the SHA-256 hash of a file.
type fingerprint [sha256.Size]byte

// fingerprintCache caches the fingerprints of snapshot files in memory, so that a resumed transfer
// does not read a file twice. Snapshot files are immutable, so name, size and modification time
// identify a file.
type fingerprintCache struct {
	mu    sync.Mutex
	known map[string]cachedFingerprint // by file name within the snapshot
}

type cachedFingerprint struct {
	size    int64
	changed time.Time
	sum     fingerprint
}

func (s *fingerprintCache) get(fs vfs.FS, path, name string) (fingerprint, bool) {
	info, err := fs.Stat(path)
	if err != nil {
		return fingerprint{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k, ok := s.known[name]
	return k.sum, ok && k.size == info.Size() && k.changed.Equal(info.ModTime())
}

func (s *fingerprintCache) remember(fs vfs.FS, path, name string, sum fingerprint) {
	info, err := fs.Stat(path)
	if err != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		s.known = make(map[string]cachedFingerprint)
	}
	s.known[name] = cachedFingerprint{info.Size(), info.ModTime(), sum}
}

// keep drops all cache entries except those of the given files.
func (s *fingerprintCache) keep(files []snapshotFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.known
	s.known = make(map[string]cachedFingerprint, len(files))
	for _, f := range files {
		if k, ok := old[f.name]; ok {
			s.known[f.name] = k
		}
	}
}

// clear empties the cache. It is used when the files on disk may no longer match their cached
// fingerprints.
func (s *fingerprintCache) clear() { s.keep(nil) }

// fingerprint returns the fingerprint of the file at path. name is the file's name within the
// snapshot.
func (n *Node) fingerprint(path, name string) (fingerprint, error) {
	if sum, ok := n.fingerprints.get(n.fs, path, name); ok {
		return sum, nil
	}
	file, err := n.fs.Open(path)
	if err != nil {
		return fingerprint{}, err
	}
	h := sha256.New()
	_, err = io.CopyBuffer(struct{ io.Writer }{h}, struct{ io.Reader }{file}, make([]byte, streamBuffer))
	if err = errors.Join(err, file.Close()); err != nil {
		return fingerprint{}, err
	}
	sum := fingerprint(h.Sum(nil))
	n.fingerprints.remember(n.fs, path, name, sum)
	return sum, nil
}
