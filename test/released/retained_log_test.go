package released

import (
	"io/fs"
	"strconv"
	"strings"
	"testing"
)

const burstQueue = "/queue/burst"

// burstBodies returns a little more than the 16 MiB from which a store retains log segments. Half
// of the bodies exceed 256 KiB, so the store keeps them in parts.
func burstBodies() (all []string) {
	for i := range 66 {
		number := strconv.Itoa(i)
		all = append(all, number+strings.Repeat("x", (200+i%2*100)<<10)+number)
	}
	return all
}

// writeBurst needs a stop of the node within a few seconds. The node then retains the segments.
func writeBurst(s *scene) { s.stomp().sendAll(burstQueue, burstBodies()...) }

func checkBurst(s *scene) { s.stomp().drain(burstQueue, burstBodies()...) }

// wantRetainedSegments checks that the store and the backup of an archive have retained segments.
func wantRetainedSegments(t *testing.T, archive fs.FS) {
	t.Helper()
	for _, pattern := range []string{"store/store/*/*.seg", "backup/*/state/*.seg"} {
		if len(must(fs.Glob(archive, pattern))(t)) == 0 {
			t.Fatalf("the archive has no retained segment %s", pattern)
		}
	}
}
