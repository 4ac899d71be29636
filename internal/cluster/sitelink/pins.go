package sitelink

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/storage/disk"
)

// PinsFile is the file in the store directory that holds the keys of the other site. It has three lines:
//
//	the site's URLs, separated by spaces
//	the fingerprints of its keys, separated by spaces
//	the CRC-32 of both lines, in hex
const PinsFile = "SITEKEYS"

const maxPinsFile = 1 << 20

// ErrUnknownKey means that a console has presented a key that is not pinned. The client has sent no request.
var ErrUnknownKey = errors.New("the node has an unknown key")

var errDamagedPins = errors.New("the file is damaged")

// Config describes the other site.
type Config struct {
	URLs []string         // of the site's consoles
	Keys []nodekey.Public // keys that an operator has approved; if there are any, the first contact is not trusted
	FS   vfs.FS
	Dir  string // holds PinsFile
	Log  *slog.Logger
}

// pins are the trusted keys of the other site. Only the first contact with the whole site is trusted. Otherwise
// a stranger could answer at the address of a node that has never run.
type pins struct {
	cfg Config

	mu struct {
		sync.Mutex
		loaded bool
		keys   []nodekey.Public
		stored string // the contents of PinsFile
		failed bool   // the last write has failed, and was logged
	}
}

// admit returns an error unless key is trusted. It pins the key of the first contact.
func (p *pins) admit(key nodekey.Public, addr string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.loadLocked(); err != nil {
		return err
	}
	if p.noneLocked() {
		p.mu.keys = []nodekey.Public{key}
		p.cfg.Log.Info("First contact with the other site: pinning its key", "address", addr, "key", key.String())
	}
	if !slices.Contains(p.mu.keys, key) && !slices.Contains(p.cfg.Keys, key) {
		return fmt.Errorf("%w, %s. If quorate cluster status --json shows that key on the node, add the key to followKeys here, and restart this node", ErrUnknownKey, key)
	}
	p.saveLocked()
	return nil
}

// none reports whether the site is known to have no trusted key.
func (p *pins) none() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.loadLocked() == nil && p.noneLocked()
}

func (p *pins) noneLocked() bool { return len(p.mu.keys)+len(p.cfg.Keys) == 0 }

// replace pins the keys that a trusted node has announced, and forgets the others.
func (p *pins) replace(keys []nodekey.Public) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.keys = keys
	p.saveLocked()
}

// loadLocked reads PinsFile once. It ignores the keys of a site that has no URL in common with the configured one.
func (p *pins) loadLocked() error {
	if p.mu.loaded {
		return nil
	}
	path := p.cfg.FS.PathJoin(p.cfg.Dir, PinsFile)
	text, err := readFile(p.cfg.FS, path)
	if errors.Is(err, fs.ErrNotExist) {
		p.mu.loaded = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the keys of the other site: %w", err)
	}
	urls, keys, err := decodePins(text)
	if err != nil {
		p.cfg.Log.Warn("The pinned keys of the other site are lost", "file", path, "error", err)
	}
	if slices.ContainsFunc(urls, func(u string) bool { return slices.Contains(p.cfg.URLs, u) }) {
		p.mu.keys = keys
	}
	p.mu.loaded, p.mu.stored = true, text
	return nil
}

// saveLocked writes PinsFile if it is out of date. After an error, the keys apply nevertheless, and the next call retries.
func (p *pins) saveLocked() {
	text := encodePins(p.cfg.URLs, p.mu.keys)
	if text == p.mu.stored {
		return
	}
	err := disk.ReplaceFile(p.cfg.FS, p.cfg.Dir, PinsFile, []byte(text), vfs.DiskWriteCategory("site"))
	if err == nil {
		p.mu.stored = text
	} else if !p.mu.failed {
		p.cfg.Log.Warn("Cannot store the keys of the other site; retrying", "error", err)
	}
	p.mu.failed = err != nil
}

func readFile(fsys vfs.FS, path string) (string, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return "", err
	}
	b, err := io.ReadAll(io.LimitReader(f, maxPinsFile))
	return string(b), errors.Join(err, f.Close())
}

func encodePins(urls []string, keys []nodekey.Public) string {
	lines := strings.Join(urls, " ") + "\n" + formatKeys(keys) + "\n"
	return fmt.Sprintf("%s%08x\n", lines, crc32.ChecksumIEEE([]byte(lines)))
}

func decodePins(text string) (urls []string, keys []nodekey.Public, err error) {
	first, rest, _ := strings.Cut(text, "\n")
	second, _, _ := strings.Cut(rest, "\n")
	urls = strings.Fields(first)
	if keys, err = parseKeys(second); err != nil || encodePins(urls, keys) != text {
		return nil, nil, errDamagedPins
	}
	return urls, keys, nil
}
