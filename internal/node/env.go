package node

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/storage/store"
)

// A World is the environment of a node: its file system, clock and process limits. The zero value
// uses the real machine. Tests supply a failing disk or a jumping clock.
type World struct {
	// FS holds all files of the node: the store, the log and the spill store.
	FS vfs.FS
	// Now returns the wall clock time, which may jump. It is never used to measure durations.
	Now func() time.Time
	// OpenFiles is the file descriptor limit of the process.
	OpenFiles int
	// Reload reads the configuration again, for the settings that can change without a restart. If
	// Reload is nil, no setting is reloaded.
	Reload func() (*config.Config, error)
	// CheckRestart returns the reason why a new process would not start or serve. Without force, it also refuses files that
	// would drop pending messages. If it is nil, the node refuses to restart.
	CheckRestart func(ctx context.Context, force bool) error
	// LogLevel is the level of the node's logger. If it is nil, a changed level needs a restart.
	LogLevel *slog.LevelVar
	// StoreOptions lets a test change the options of the store before the node opens it. It may be nil.
	StoreOptions func(*store.Options)
	// ScrubPause lets a test set the pause before each pass of the scrubber. 0 selects the default.
	ScrubPause time.Duration
	// OpenReplica replaces replica.Open, so that a test can configure and observe the log. It may be nil.
	OpenReplica func(replica.Config) (*replica.Node, error)

	preferenceTimes preferenceTimes // shortened by tests
	sweepPoll       time.Duration   // shortened by tests
}

func (w World) withDefaults() World {
	if w.FS == nil {
		w.FS = vfs.Default
	}
	if w.Now == nil {
		w.Now = time.Now
	}
	if w.OpenReplica == nil {
		w.OpenReplica = replica.Open
	}
	if w.OpenFiles == 0 {
		w.OpenFiles = maxOpenFiles()
	}
	w.preferenceTimes = cmp.Or(w.preferenceTimes, defaultPreferenceTimes)
	return w
}
