package backup

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestStoppedNodeKeepsItsLogForTheBackup(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(5)
	if _, err := h.Log(t.Context(), 2, "standby"); err != nil {
		t.Fatal(err)
	}
	node := stopped(t, h)
	made, err := open(t, vfs.NewMem()).Make(t.Context(), node, Options{Reader: "archive"})
	if err = errors.Join(err, node.Close()); err != nil {
		t.Fatal(err)
	}
	h = start(t, h.FS)
	h.Tidy()
	if r, ok := h.readers["archive"]; !ok || r.Has > made.End().Position || len(h.readers) != 2 {
		t.Errorf("the readers are %v, want the standby site and the backup", h.readers)
	}
}
