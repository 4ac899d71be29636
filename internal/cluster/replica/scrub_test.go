package replica

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/scrub"
	"github.com/quorate/quorate/internal/storage/wal"
)

func TestScrubWaitsForWatermarkWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &Node{fs: vfs.NewMem(), cfg: Config{Dir: "/store"}}
		n.mark.init(n)
		var err error
		if n.wal, err = wal.Open(n.path("log"), wal.Options{FS: n.fs}); err != nil {
			t.Fatal(err)
		}
		defer n.closeLog()
		n.mark.writing <- struct{}{}
		err = n.writeMetaVersion(fileWatermark, 0xff, nil) // unreadable, like a partial write
		done := make(chan error)
		go func() {
			done <- n.Scrub(scrub.NewPass(t.Context(), 1<<40, func(path string, err error) {
				if path == n.path(fileWatermark) {
					t.Errorf("reported during a write: %v", err)
				}
			}))
		}()
		synctest.Wait()
		err = errors.Join(err, n.writeMeta(fileWatermark, watermark{}.encode()))
		<-n.mark.writing
		if err := errors.Join(err, <-done); err != nil {
			t.Fatal(err)
		}
	})
}
