package released

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// wideTargets is one more than the number of queues that fit into one operation of the log.
const wideTargets = 16<<10 + 1

func wideQueue(i int) string { return fmt.Sprint("w.", i) }

// recordWideFanOut stores two messages with a copy in each of wideTargets queues. The first message
// is in the index, and the second is only in the log.
func recordWideFanOut(t *testing.T, release, binary, dir string) {
	var targets strings.Builder
	for i := range wideTargets {
		fmt.Fprintf(&targets, `<queue physicalName="%s"/>`, wideQueue(i))
	}
	setup := setupFor(release, binary, 1)
	setup.Extra = `logSize="256 kb"` // the log drops the entries that create the queues, which compress badly
	setup.Elements = `<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
		<compositeQueue name="wide"><forwardTo>` + targets.String() + `</forwardTo></compositeQueue>
	</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`
	n := newCluster(t, release, binary, setup)

	n.start(t)
	t.Run("wide/"+inIndex, func(t *testing.T) { n.scene(t, inIndex).stomp().send("/queue/wide", inIndex) })
	n.writeIndex(t)
	n.backUp(t, dir)
	t.Run("wide/"+inLog, func(t *testing.T) { n.scene(t, inLog).stomp().send("/queue/wide", inLog) })
	n.backUp(t, dir, "--log")
	ok(t, n.Kill())
	ok(t, os.RemoveAll(filepath.Join(n.store(), "log", "spare.tmp"))) // a dropped segment that awaits its reuse
	n.save(t, dir)
}

func checkWideFanOut(t *testing.T, r recording) {
	// Each copy in the index is a reference to the shared body. The other copies must come from the log.
	if got := strings.Count(r.storedNode(t).dumpIndex(t), " referenced by "); got != wideTargets {
		t.Fatalf("the index has %d copies, want the %d of the first message", got, wideTargets)
	}
	r.checkStoreAndBackup(t, func(t *testing.T, n *node) {
		t.Run("copies", func(t *testing.T) { checkCopies(n.scene(t, inIndex)) })
	})
}

// checkCopies reads all queues through one wildcard.
func checkCopies(s *scene) {
	c, bodies := s.stomp(), map[string][]string{}
	id := c.subscribe("/queue/w.*", "ack", "auto")
	for range 2 * wideTargets {
		f := c.next(id)
		queue := f.Headers["destination"]
		bodies[queue] = append(bodies[queue], string(f.Body))
	}
	for i := range wideTargets {
		s.equal(wideQueue(i), bodies["/queue/"+wideQueue(i)], []string{inIndex, inLog})
	}
}
