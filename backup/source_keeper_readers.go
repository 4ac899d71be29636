package backup

import (
	"encoding/json"
	"errors"
	"maps"
	"time"

	"github.com/quorate/quorate/wal"
)

const (
	readerIdle          = 24 * time.Hour // how long the log is kept for somebody who does not come
	maxReaders          = 16
	readersFile         = "READERS" // beside the Keeper's directory
	saveReadersInterval = time.Minute
)

// A reader comes for the log now and then.
type reader struct {
	Has wal.Index `json:"has"`
	At  time.Time `json:"at"`
}

// recall reads who came before this node was restarted. They would find a gap otherwise, and need all of the store
// again.
func (k *Keeper) loadReaders() {
	fs := k.cfg.FS
	text, err := readMetaFile(fs, fs.PathDir(k.cfg.Dir), readersFile)
	var all map[string]reader
	if err == nil && text != nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		k.cfg.Logger.Warn("It is not known any more who reads the log of this node", "error", err)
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

// remember notes who reads the log: new ones at once, and how far each is from time to time.
func (k *Keeper) storeReaders(now time.Time) {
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
		k.cfg.Logger.Debug("It is not noted who reads the log of this node", "error", err)
	}
}
