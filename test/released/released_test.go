// Package released tests that the current binary opens the stores and backups that earlier releases
// wrote. The archives in testdata come from TestRecord (make record-release). Each feature is
// written twice. The first copy is in the store's index. The second copy is only in the log,
// because the node was killed.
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

// releases lists the commits that have an archive, oldest first.
var releases = []string{"fa9011f", "5d22405"}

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
	{"queue", "fa9011f", writeQueue, checkQueue},
	{"acknowledgements", "fa9011f", writeAcknowledgements, checkAcknowledgements},
	{"priorities", "fa9011f", writePriorities, checkPriorities},
	{"bodies", "fa9011f", writeBodies, checkBodies},
	{"transactions", "fa9011f", writeTransactions, checkTransactions},
	{"redelivery count", "fa9011f", writeRedeliveries, checkRedeliveries},
	{"dead letters", "fa9011f", writeDeadLetters, checkDeadLetters},
	{"paused queue", "fa9011f", writePaused, checkPaused},
	{"durable subscription", "fa9011f", writeDurable, checkDurable},
	{"duplicate detection", "fa9011f", writeDuplicates, checkDuplicates},
	{"jobs", "fa9011f", writeJobs, checkJobs},
	{"bin", "5d22405", writeBin, checkBin},
	{"xa", "5d22405", writeXA, checkXA},
	{"amqp message", "5d22405", writeAMQP, checkAMQP},
	{"shared subscription", "5d22405", writeShared, checkShared},
	{"mqtt sessions", "5d22405", writeSessions, checkSessions},
	{"mqtt qos 2", "5d22405", writeQoS2, checkQoS2},
	{"retained messages", "5d22405", writeRetained, checkRetained},
}

// has reports whether release is the same as or later than the release since.
func has(release, since string) bool {
	return slices.Index(releases, release) >= slices.Index(releases, since)
}

// hasBackups reports whether a release has the command backup.
func hasBackups(release string) bool { return has(release, "5d22405") }

func archivePath(release string) string { return filepath.Join("testdata", release+".zip") }

func TestReleasedData(t *testing.T) {
	for _, release := range releases {
		t.Run(release, func(t *testing.T) { checkArchive(t, release, "") })
	}
}

// checkArchive opens the store and restores the backup of a release. If binary is empty, it uses
// the current binary.
func checkArchive(t *testing.T, release, binary string) {
	archive := must(zip.OpenReader(archivePath(release)))(t)
	defer archive.Close()
	unpack := func(t *testing.T, name, to string) {
		t.Helper()
		ok(t, os.CopyFS(to, must(fs.Sub(archive, name))(t)))
	}
	checkAll := func(t *testing.T, n *node) {
		ok(t, json.Unmarshal(must(fs.ReadFile(archive, observationsFile))(t), &n.observations))
		n.start(t)
		for _, place := range []string{inIndex, inLog} {
			n.each(t, place, func(f feature, s *scene) { f.check(s) })
		}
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
