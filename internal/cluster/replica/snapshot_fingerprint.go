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
// does not read a file twice. The path identifies a file: each checkpoint has a directory of its own
// and never changes, and the entry of a staged file is dropped or replaced together with the file.
// The name within the snapshot would not suffice. Two checkpoints can have different files with the
// same name, size and modification time.
type fingerprintCache struct {
	mu    sync.Mutex
	known map[string]cachedFingerprint // by path
}

type cachedFingerprint struct {
	size    int64
	changed time.Time
	sum     fingerprint
}

func (s *fingerprintCache) get(fs vfs.FS, path string) (fingerprint, bool) {
	info, err := fs.Stat(path)
	if err != nil {
		return fingerprint{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k, ok := s.known[path]
	return k.sum, ok && k.size == info.Size() && k.changed.Equal(info.ModTime())
}

func (s *fingerprintCache) remember(fs vfs.FS, path string, sum fingerprint) {
	info, err := fs.Stat(path)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		delete(s.known, path)
		return
	}
	if s.known == nil {
		s.known = make(map[string]cachedFingerprint)
	}
	s.known[path] = cachedFingerprint{info.Size(), info.ModTime(), sum}
}

// keep drops all cache entries except those of the given paths.
func (s *fingerprintCache) keep(paths []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.known
	s.known = make(map[string]cachedFingerprint, len(paths))
	for _, path := range paths {
		if k, ok := old[path]; ok {
			s.known[path] = k
		}
	}
}

// clear empties the cache. It is used when the files on disk may no longer match their cached
// fingerprints.
func (s *fingerprintCache) clear() { s.keep(nil) }

// fingerprint returns the fingerprint of the file at path.
func (n *Node) fingerprint(path string) (fingerprint, error) {
	if sum, ok := n.fingerprints.get(n.fs, path); ok {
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
	n.fingerprints.remember(n.fs, path, sum)
	return sum, nil
}
