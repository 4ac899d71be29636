package backup

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestActivity(t *testing.T) {
	h := start(t, vfs.NewCrashableMem())
	activity := func(k *Keeper) Activity {
		t.Helper()
		a, err := k.Activity()
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	h.Send(3)
	_, broken := io.Pipe()
	broken.Close()
	if _, err := Stream(t.Context(), h, broken, Options{}); err == nil || activity(h.Keeper).Latest != nil {
		t.Fatalf("a failed backup (%v) is recorded: %+v", err, activity(h.Keeper))
	}
	c, err := Stream(t.Context(), h, io.Discard, Options{})
	if err != nil {
		t.Fatal(err)
	}
	restarted := NewKeeper(h.cfg)
	restarted.Tidy()
	if a := activity(restarted); a.Latest == nil || a.Latest.Position != c.Position || a.Latest.Bytes == 0 || !a.Latest.Time.Equal(c.Time) {
		t.Errorf("the backup of entry %d is recorded as %+v", c.Position, a.Latest)
	}

	if _, err := h.Log(t.Context(), c.Position+1, "site west"); err != nil {
		t.Fatal(err)
	}
	h.Send(2)
	if r := activity(h.Keeper).Readers; len(r) != 1 || r[0].Name != "site west" || r[0].Position != c.Position || r[0].Behind == 0 {
		t.Errorf("the readers are %+v", r)
	}
	if err := h.Record(t.Context(), Receipt{}); !errors.Is(err, ErrReceipt) {
		t.Errorf("an empty receipt: %v", err)
	}
}

func TestReceiptFromAWrongClockIsReplaced(t *testing.T) {
	h := start(t, vfs.NewCrashableMem())
	now := time.Now()
	wrong := &Receipt{Time: now.AddDate(1, 0, 0), Serial: 7}
	if err := errors.Join(h.Adopt(wrong), h.Record(t.Context(), Receipt{Time: now}), h.Adopt(wrong)); err != nil {
		t.Fatal(err)
	}
	if got := NewKeeper(h.cfg).Latest(); !got.Time.Equal(now) || got.Serial != 8 {
		t.Errorf("the latest receipt is %+v", got)
	}
}
