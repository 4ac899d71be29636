// Package released tests that the current binary opens the stores and backups that earlier releases
// wrote. The archives in testdata come from TestRecord (make record-release). Each feature is
// written twice. The first copy is in the store's index. The second copy is only in the log,
// because the node was killed. Retained log segments and the handover record exist once.
package released

import (
	"archive/zip"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// The commits of the releases.
const (
	version01 = "fa9011f"
	version02 = "5d22405"
	version03 = "82c30656"
)

// releases lists the commits that have an archive, oldest first.
var releases = []string{version01, version02, version03}

// The names of destinations and clients begin with one of these prefixes, which show whether their
// data is in the store's index or only in the log.
const inIndex, inLog = "index", "log"

// A feature is one kind of stored state. The function write runs against an earlier release, and
// the function check must then pass against the current binary.
type feature struct {
	name         string
	since        string // the first release that has the feature
	write, check func(*scene)
}

var features = []feature{
	{"queue", version01, writeQueue, checkQueue},
	{"acknowledgements", version01, writeAcknowledgements, checkAcknowledgements},
	{"priorities", version01, writePriorities, checkPriorities},
	{"bodies", version01, writeBodies, checkBodies},
	{"transactions", version01, writeTransactions, checkTransactions},
	{"redelivery count", version01, writeRedeliveries, checkRedeliveries},
	{"dead letters", version01, writeDeadLetters, checkDeadLetters},
	{"paused queue", version01, writePaused, checkPaused},
	{"durable subscription", version01, writeDurable, checkDurable},
	{"duplicate detection", version01, writeDuplicates, checkDuplicates},
	{"jobs", version01, writeJobs, checkJobs},
	{"bin", version02, writeBin, checkBin},
	{"xa", version02, writeXA, checkXA},
	{"amqp message", version02, writeAMQP, checkAMQP},
	{"shared subscription", version02, writeShared, checkShared},
	{"mqtt sessions", version02, writeSessions, checkSessions},
	{"mqtt qos 2", version02, writeQoS2, checkQoS2},
	{"retained messages", version02, writeRetained, checkRetained},
	{"cached selector", version03, writeCachedSelector, checkCachedSelector},
	{"redelivery delay", version03, writeRedeliveryDelay, checkRedeliveryDelay},
	{"compressed message", version03, writeCompressed, checkCompressed},
	{"blob message", version03, writeBlob, checkBlob},
}

// has reports whether release is the same as or later than the release since.
func has(release, since string) bool {
	return slices.Index(releases, release) >= slices.Index(releases, since)
}

// hasBackups reports whether a release has the command backup.
func hasBackups(release string) bool { return has(release, version02) }

func archivePath(release string) string { return filepath.Join("testdata", release+".zip") }

func TestReleasedData(t *testing.T) {
	for _, release := range releases {
		t.Run(release, func(t *testing.T) { checkArchive(t, release, "") })
	}
}

// checkArchive checks all data of a release. If binary is empty, it uses the current binary.
func checkArchive(t *testing.T, release, binary string) {
	archive := must(zip.OpenReader(archivePath(release)))(t)
	defer archive.Close()
	checkData(t, release, binary, archive, func(t *testing.T, n *node) {
		if has(release, version03) { // first, because the node releases the segments after a minute
			t.Run("retained segments", func(t *testing.T) { checkBurst(n.scene(t, inIndex)) })
		}
		for _, place := range []string{inIndex, inLog} {
			n.each(t, place, func(f feature, s *scene) { f.check(s) })
		}
	})
	if has(release, version03) {
		wantRetainedSegments(t, archive)
		t.Run(inHandover, func(t *testing.T) {
			checkData(t, release, binary, must(fs.Sub(archive, inHandover))(t), func(t *testing.T, n *node) {
				t.Run("import", func(t *testing.T) { checkHandover(n.scene(t, inHandover)) })
			})
		})
	}
}

// checkData runs check against a node that has opened the store, and against a node that was
// restored from the backup.
func checkData(t *testing.T, release, binary string, archive fs.FS, check func(*testing.T, *node)) {
	unpack := func(t *testing.T, name, to string) {
		t.Helper()
		ok(t, os.CopyFS(to, must(fs.Sub(archive, name))(t)))
	}
	checkAll := func(t *testing.T, n *node) {
		ok(t, json.Unmarshal(must(fs.ReadFile(archive, observationsFile))(t), &n.observations))
		n.start(t)
		check(t, n)
		n.stop(t)
		n.command(t, "store", "verify", n.store())
	}
	t.Run("store", func(t *testing.T) {
		n := newNode(t, release, binary)
		unpack(t, "store", n.store())
		checkAll(t, n)
	})
	if hasBackups(release) {
		t.Run("backup", func(t *testing.T) {
			n, backup := newNode(t, release, binary), t.TempDir()
			unpack(t, "backup", backup)
			n.command(t, "backup", "check", backup)
			n.command(t, "restore", backup, "--config", n.Dir+".xml")
			n.restored = true
			checkAll(t, n)
		})
	}
}

func ok(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		ok(t, err)
		return v
	}
}
