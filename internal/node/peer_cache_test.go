package node

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/storage/disk"
)

func TestBootstrapRecordSurvivesPowerCut(t *testing.T) {
	fsys := vfs.NewCrashableMem()
	n := &Node{cfg: &config.Config{}, env: World{FS: fsys}, log: slog.New(slog.DiscardHandler)}
	n.cfg.Store.Dir = "/store"
	if err := errors.Join(fsys.MkdirAll("/store", 0o750), disk.SyncDir(fsys, "/"), n.saveBootstrapRecord([]byte("record"))); err != nil {
		t.Fatal(err)
	}
	n.env.FS = fsys.CrashClone(vfs.CrashCloneCfg{})
	if got := string(n.readHintFile(recordFile)); got != "record" {
		t.Errorf("after a power cut, the file contains %q", got)
	}
}
