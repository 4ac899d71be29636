package oauth

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// A Cache keeps the signing keys of all configured issuers. It fetches the keys periodically even
// if no client logs in, so that a slave already has them when it becomes master. The keys survive a
// reload of the configuration. They also survive a restart, because the Cache stores each issuer's
// keys in a file.
type Cache struct {
	dir string
	log *slog.Logger

	mu   sync.Mutex
	sets map[string]*keySet // by file name
	used []*Remote          // the argument of the last Use
}

// NewCache returns a cache that stores its files in dir.
func NewCache(dir string, log *slog.Logger) *Cache { return &Cache{dir: dir, log: log} }

// Use attaches the remotes of a configuration to the cache, and drops the cached keys that none of
// these remotes uses.
func (c *Cache) Use(remotes []*Remote) {
	sets := c.attach(remotes)
	names, _ := fs.Glob(os.DirFS(c.dir), "token-keys-*.json") // the pattern is valid
	for _, name := range names {
		if sets[name] == nil { // a later configuration must not revive withdrawn keys
			_ = os.Remove(filepath.Join(c.dir, name)) // keyFile.update reports a directory that cannot be changed
		}
	}
}

func (c *Cache) attach(remotes []*Remote) map[string]*keySet {
	c.mu.Lock()
	old, sets := c.sets, map[string]*keySet{}
	for _, r := range slices.Backward(remotes) { // the timeout of an issuer's first module applies
		name := fileName(&r.source, remotes)
		s, shared := sets[name]
		if !shared {
			if s = old[name]; s == nil {
				if former := fileName(&r.source, c.used); old[former] != nil { // a module with another CA was added or removed
					_ = os.Rename(filepath.Join(c.dir, former), filepath.Join(c.dir, name)) // otherwise the keys are fetched again
				}
				s = c.open(r.source, filepath.Join(c.dir, name))
			}
			delete(old, name)
			sets[name] = s
		}
		s.mu.Lock()
		other := s.mu.source
		if s.mu.source = r.source; shared { // no module may accept a withdrawn key for longer than its own interval
			s.mu.source.Refresh, s.mu.source.Retry = min(r.source.Refresh, other.Refresh), min(r.source.Retry, other.Retry)
		}
		s.mu.Unlock()
		r.set.Store(s)
	}
	c.sets, c.used = sets, remotes
	c.mu.Unlock()
	for _, s := range old {
		s.close()
	}
	return sets
}

// fileName separates the modules of one issuer by their CAs, because each accepts keys only from a server that it trusts.
func fileName(s *Source, all []*Remote) string {
	prefix := filePrefix(s)
	if slices.ContainsFunc(all, func(r *Remote) bool { return filePrefix(&r.source) == prefix && r.source.CA != s.CA }) {
		return fmt.Sprintf("%s-%.12x.json", prefix, sha256.Sum256([]byte(s.CA)))
	}
	return prefix + ".json"
}

func filePrefix(s *Source) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", s.Issuer, s.Location()))
	return fmt.Sprintf("token-keys-%x", sum[:12])
}

// Run refreshes the keys until ctx ends. No fetch is running when it returns.
func (c *Cache) Run(ctx context.Context) {
	defer c.attach(nil) // the files stay for the next start
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		c.mu.Lock()
		for _, s := range c.sets {
			s.refresh(time.Now())
		}
		c.mu.Unlock()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// open returns a key set that starts with the keys of its file.
func (c *Cache) open(source Source, path string) *keySet {
	f := &keyFile{path: path, log: c.log.With("issuer", source.Issuer)}
	s := newKeySet(source)
	s.mu.keys, s.mu.confirmed = f.load()
	s.fetched = f.update
	return s
}

// A keyFile is the copy on disk of an issuer's keys. Its modification time is that of the last successful
// fetch, so that a restart does not prolong the life of the keys.
type keyFile struct {
	path    string
	log     *slog.Logger
	data    []byte // the keys in use; nil if there are none
	failing bool   // the last fetch failed
	expired bool   // the keys had expired by then
	unsaved bool   // the last write failed
}

// datedEnding ends a key file whose modification time is that of the last fetch. Release 0.4 wrote its file
// only when the keys changed, so the time of such a file says nothing about them. ParseKeys ignores white space.
const datedEnding = "\n\t\n"

// load returns the stored keys and the time of their last fetch. Keys of an unknown age count as new, once.
func (f *keyFile) load() (keys Keys, confirmed time.Time) {
	var data []byte
	info, err := os.Stat(f.path)
	if err == nil {
		confirmed = info.ModTime()
		data, err = os.ReadFile(f.path)
	}
	if err == nil {
		keys, err = ParseKeys(data)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			f.log.Warn("The stored keys of a token issuer cannot be read", "file", f.path, "error", err)
		}
		return nil, time.Time{}
	}
	var dated bool
	if f.data, dated = bytes.CutSuffix(data, []byte(datedEnding)); !dated {
		confirmed = time.Now().Round(0)
		f.store()
	}
	return keys, confirmed
}

// update stores the result of a fetch, and logs the start and the end of an outage. expired describes the
// keys before that fetch.
func (f *keyFile) update(data []byte, err error, expired bool) {
	switch {
	case err != nil && expired && !f.expired:
		f.log.Error("The cached keys of a token issuer have expired: its tokens are refused", "error", err)
	case err != nil && f.failing:
	case err != nil && f.data == nil:
		f.log.Error("The keys of a token issuer cannot be fetched: its tokens are refused", "error", err)
	case err != nil:
		f.log.Warn("The keys of a token issuer cannot be fetched: the cached keys stay in use for a day", "error", err)
	case f.failing || f.data == nil:
		f.log.Info("The keys of a token issuer were fetched")
	}
	f.failing, f.expired = err != nil, err != nil && expired
	if f.failing {
		return
	}
	if bytes.Equal(data, f.data) && !f.unsaved {
		if err := os.Chtimes(f.path, time.Time{}, time.Now()); err == nil { // otherwise the file is written again
			return
		}
	}
	f.data = data
	f.store()
}

// store saves the keys in use, and logs the first of several failures.
func (f *keyFile) store() {
	err := f.save()
	if err != nil && !f.unsaved {
		if stale := os.Remove(f.path); !errors.Is(stale, fs.ErrNotExist) { // a restart must not revive withdrawn keys
			err = errors.Join(err, stale)
		}
		f.log.Warn("The keys of a token issuer cannot be stored: a restart will need the issuer", "file", f.path, "error", err)
	}
	f.unsaved = err != nil
}

// save replaces the file atomically.
func (f *keyFile) save() error {
	next := f.path + ".new"
	out, err := os.OpenFile(next, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = out.WriteString(string(f.data) + datedEnding)
	if err = errors.Join(err, out.Sync(), out.Close()); err != nil {
		return err
	}
	return os.Rename(next, f.path)
}
