package node

import (
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/config"
)

// A World is what a node takes from the machine that it runs on. The zero value
// is the real one; a test hands in one whose disk fails or whose clock jumps.
type World struct {
	// FS holds everything that the node keeps: store, log, and temporary store.
	FS vfs.FS
	// Now is the clock on the wall, which may jump. How long something takes is
	// never measured by it.
	Now func() time.Time
	// OpenFiles is how many files the process may have open at a time.
	OpenFiles int
	// Reload reads the configuration again, for what may change without a restart. nil:
	// nothing does.
	Reload func() (*config.Config, error)
}

func (w World) withDefaults() World {
	if w.FS == nil {
		w.FS = vfs.Default
	}
	if w.Now == nil {
		w.Now = time.Now
	}
	if w.OpenFiles == 0 {
		w.OpenFiles = maxOpenFiles()
	}
	return w
}
