// Package released tests that the current binary opens the stores and backups that earlier releases
// wrote. The archives in testdata come from TestRecord (make record NAME=release). Each feature is
// written twice. The first copy is in the store's index. The second copy is only in the log,
// because the node was killed. Retained log segments exist once. Some kinds of state have a store
// of their own; see specialStores.
package released

import (
	"archive/zip"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// The commits of the releases.
const (
	version01 = "fa9011f"
	version02 = "5d22405"
	version03 = "82c30656"
	version04 = "de15b04e"
	version05 = "3d078216"
)

// releases lists the commits that have an archive, oldest first.
var releases = []string{version01, version02, version03, version04, version05}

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
	{"history", version05, writeHistory, checkHistory},
	{"delivery marks", version05, writeMarks, checkMarks},
	{"non-persistent messages in the bin", version05, writeVolatileBin, checkVolatileBin},
	{"long selector", version05, writeLongSelector, checkLongSelector},
	{"operator's topic", version05, writeOperatorTopic, checkOperatorTopic},
	{"keys", version05, writeKeys, checkKeys},
}

// A specialStore is state that cannot share a store with the features. Its record function writes a
// recording to the directory dir of the archive.
type specialStore struct {
	dir    string
	since  string // the first release that has the state
	until  string // if set, later releases have the same format, and recording them would only repeat a costly check
	record func(t *testing.T, release, binary, dir string)
	check  func(*testing.T, recording)
}

var specialStores = []specialStore{
	{dir: inHandover, since: version03, record: recordHandover, check: checkHandover},
	{dir: "wide", since: version04, until: version04, record: recordWideFanOut, check: checkWideFanOut},
	{dir: "repaired", since: version04, record: recordRepairs, check: checkRepairs},
	{dir: "encrypted", since: version04, record: recordEncryptedBackup, check: checkEncryptedBackup},
	{dir: "cluster", since: version05, record: recordCluster, check: checkCluster},
	{dir: "logins", since: version05, record: recordLogins, check: checkLogins},
}

// isIn reports whether the archive of a release has the store.
func (s specialStore) isIn(release string) bool {
	return has(release, s.since) && (s.until == "" || has(s.until, release))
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
	r := recording{release, binary, setupFor(release, binary, 1), archive}
	r.checkStoreAndBackup(t, func(t *testing.T, n *node) {
		if has(release, version03) { // first, because the node releases the segments after a minute
			t.Run("retained segments", func(t *testing.T) { checkBurst(n.scene(t, inIndex)) })
		}
		for _, place := range []string{inIndex, inLog} {
			n.each(t, place, func(f feature, s *scene) { f.check(s) })
		}
	})
	if has(release, version03) {
		wantRetainedSegments(t, archive)
	}
	if has(release, version04) {
		t.Run("watermark", func(t *testing.T) { checkWatermark(t, r) })
	}
	for _, s := range specialStores {
		if s.isIn(release) {
			t.Run(s.dir, func(t *testing.T) { s.check(t, recording{release, binary, r.setup, must(fs.Sub(archive, s.dir))(t)}) })
		}
	}
}

// A recording is a directory of an archive, with a store, its backup and the observations.
type recording struct {
	release string
	binary  string     // the program that opens the data; empty for the current one
	setup   proc.Setup // of the node that opens the data
	files   fs.FS
}

// unpack copies a directory of the recording.
func (r recording) unpack(t *testing.T, name, to string) {
	t.Helper()
	ok(t, os.CopyFS(to, must(fs.Sub(r.files, name))(t)))
}

// emptyNode returns a stopped node that has no store.
func (r recording) emptyNode(t *testing.T) *node {
	n := newCluster(t, r.release, r.binary, r.setup)
	r.loadObservations(t, n)
	return n
}

func (r recording) loadObservations(t *testing.T, n *node) {
	ok(t, json.Unmarshal(must(fs.ReadFile(r.files, observationsFile))(t), &n.observations))
}

// storedNode returns a stopped node with the recorded store.
func (r recording) storedNode(t *testing.T) *node {
	n := r.emptyNode(t)
	r.unpack(t, "store", n.store())
	return n
}

// restoredNode returns a stopped node that was restored from the recorded backup. The commands that
// read the backup get the flags.
func (r recording) restoredNode(t *testing.T, flags ...string) *node {
	n, backup := r.emptyNode(t), t.TempDir()
	r.unpack(t, "backup", backup)
	n.command(t, append([]string{"backup", "check", backup}, flags...)...)
	n.command(t, append([]string{"restore", backup, "--config", n.Dir + ".xml"}, flags...)...)
	n.restored = true
	return n
}

// checkStoreAndBackup runs check against a node that has opened the store, and against a node that
// was restored from the backup.
func (r recording) checkStoreAndBackup(t *testing.T, check func(*testing.T, *node)) {
	t.Run("store", func(t *testing.T) { r.storedNode(t).run(t, check) })
	if hasBackups(r.release) {
		t.Run("backup", func(t *testing.T) { r.restoredNode(t).run(t, check) })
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
