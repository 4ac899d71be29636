package node

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/durable"
)

func TestBootstrapRecordSurvivesPowerCut(t *testing.T) {
	disk := vfs.NewCrashableMem()
	n := &Node{cfg: &config.Config{}, env: World{FS: disk}, log: slog.New(slog.DiscardHandler)}
	n.cfg.Store.Dir = "/store"
	if err := errors.Join(disk.MkdirAll("/store", 0o750), durable.SyncDir(disk, "/"), n.saveBootstrapRecord([]byte("record"))); err != nil {
		t.Fatal(err)
	}
	n.env.FS = disk.CrashClone(vfs.CrashCloneCfg{})
	if got := string(n.readHintFile(recordFile)); got != "record" {
		t.Errorf("after a power cut, the file contains %q", got)
	}
}
