package backup

import (
	"encoding/json"
	"errors"
	"maps"
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	readerIdle          = 24 * time.Hour // how long the log is retained for an inactive reader
	maxReaders          = 16
	readersFile         = "READERS" // in the parent of the Keeper's directory
	saveReadersInterval = time.Minute
)

// A reader is a backup or standby site that fetches the log periodically.
type reader struct {
	Has wal.Index `json:"has"`
	At  time.Time `json:"at"`
}

// loadReaders loads the log readers that were known before the restart, so that the log is still
// retained for them. Otherwise they would find a gap in the log and need a full checkpoint again.
func (k *Keeper) loadReaders() {
	fs := k.cfg.FS
	text, err := readMetaFile(fs, fs.PathDir(k.cfg.Dir), readersFile)
	var all map[string]reader
	if err == nil && text != nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		k.cfg.Logger.Warn("Cannot load the list of backups and standby sites that read this node's log", "error", err)
	}
	now := k.cfg.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, r := range all {
		if r.At.After(now) { // the clock was set back
			r.At = now
		}
		k.readers[name] = r
	}
	k.saved = all
}

// storeReaders saves the list of log readers. It saves immediately if a reader was added or
// removed. If only the readers' positions changed, it saves at most once per saveReadersInterval.
func (k *Keeper) storeReaders(now time.Time) {
	k.recording.Lock()
	defer k.recording.Unlock()
	k.mu.Lock()
	same := func(a, b reader) bool { return a == b || now.Sub(k.savedAt) < saveReadersInterval }
	if maps.EqualFunc(k.readers, k.saved, same) {
		k.mu.Unlock()
		return
	}
	k.saved, k.savedAt = maps.Clone(k.readers), now
	text, err := json.Marshal(k.saved)
	k.mu.Unlock()
	fs := k.cfg.FS
	if err = errors.Join(err, writeMetaFile(fs, fs.PathDir(k.cfg.Dir), readersFile, append(text, '\n'))); err != nil {
		k.cfg.Logger.Debug("Cannot save the list of backups and standby sites that read this node's log", "error", err)
	}
}
