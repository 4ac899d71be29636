package backup

import (
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/lone"
)

func TestMain(m *testing.M) {
	timing.Extend()
	m.Run()
}

// A host is a test node that serves backups.
type host struct {
	*lone.Host
	*Keeper
}

func start(t *testing.T, fs *vfs.MemFS) host {
	t.Helper()
	h := lone.Start(t, fs)
	return host{h, NewKeeper(KeeperConfig{FS: fs, Dir: lone.Dir + "/copies", State: h.Store, Log: h.Replica, Near: func() bool { return true }, Now: time.Now,
		About: func() Shot { return Shot{Broker: "b", Node: "a", Version: "test", Cluster: h.Cluster()} }, Logger: slog.New(slog.DiscardHandler)})}
}
