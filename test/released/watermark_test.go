package released

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// checkWatermark erases the end of the recorded log, which then looks like a log whose last write was
// torn. Only the release's watermark shows that the erased entries had been flushed.
func checkWatermark(t *testing.T, r recording) {
	n := r.storedNode(t)
	segments := must(filepath.Glob(filepath.Join(n.store(), "log", "*.wal")))(t)
	last := segments[len(segments)-1]
	data := must(os.ReadFile(last))(t)
	from := bytes.Index(data, []byte(inLog+".queue")) // the first feature that is only in the log
	if from < 0 {
		t.Fatalf("%s lacks the queue %s.queue", last, inLog)
	}
	clear(data[from:])
	ok(t, os.WriteFile(last, data, 0o644))
	n.wantRefusal(t, "had been flushed", "store", "verify", n.store())
}
