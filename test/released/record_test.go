package released

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	recordRelease = flag.String("record", "", "write the archive of this release")
	recordBinary  = flag.String("binary", "", "the binary of that release")
)

const observationsFile = "observations.json"

// observations holds the values that a recording saves beside the store and the backup.
type observations struct {
	Time   time.Time                    // the end of the recording
	Values map[string]map[string]string // values that the release chose, such as message ids
}

// TestRecord creates the archive of a release with that release's binary. The same binary must then
// pass the checks, which proves that the checks describe the behaviour of the release. The first
// release is not checked, because its commands do not print JSON.
func TestRecord(t *testing.T) {
	release := *recordRelease
	if release == "" {
		t.Skip("make record NAME=release runs this")
	}
	if !slices.Contains(releases, release) || *recordBinary == "" {
		t.Fatalf("-record must be one of %v, and -binary must name its binary", releases)
	}
	n, dir := newNode(t, release, *recordBinary), t.TempDir()
	write := func(f feature, s *scene) { f.write(s) }

	n.start(t)
	if has(release, version03) {
		t.Run("retained segments", func(t *testing.T) { writeBurst(n.scene(t, inIndex)) })
		n.stop(t)
		n.start(t)
	}
	n.each(t, inIndex, write)
	if release == releases[0] {
		t.Run("fill the log", func(t *testing.T) { fillLog(n.scene(t, inIndex)) })
	}
	n.stop(t) // writes the index
	n.start(t)
	n.backUp(t, dir)
	n.each(t, inLog, write)
	n.backUp(t, dir, "--log")
	ok(t, n.Kill())
	if t.Failed() {
		return
	}

	n.save(t, dir)
	index := n.dumpIndex(t)
	if !strings.Contains(index, inIndex+".queue") || strings.Contains(index, inLog+".queue") {
		t.Fatalf("the index must hold the first copy only; record again on an idle machine:\n%s", index)
	}
	if has(release, version03) {
		wantRetainedSegments(t, os.DirFS(dir))
	}
	for _, s := range specialStores {
		if s.isIn(release) {
			s.record(t, release, *recordBinary, filepath.Join(dir, s.dir))
		}
	}
	if t.Failed() {
		return
	}

	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	ok(t, archive.AddFS(os.DirFS(dir)))
	ok(t, archive.Close())
	ok(t, os.WriteFile(archivePath(release), packed.Bytes(), 0o644))
	if release != releases[0] {
		checkArchive(t, release, *recordBinary)
	}
}

// writeIndex makes the running node write its index. A stop does so only after a longer log.
func (n *node) writeIndex(t *testing.T) {
	t.Helper()
	n.command(t, "cluster", "verify", "--data", n.Dir)
}

// backUp adds a backup of the running node to dir, if the node's release has backups.
func (n *node) backUp(t *testing.T, dir string, flags ...string) {
	t.Helper()
	if hasBackups(n.release) {
		n.command(t, append([]string{"backup", filepath.Join(dir, "backup"), "--data", n.Dir}, flags...)...)
	}
}

// save copies the store of the stopped node and the observations to dir.
func (n *node) save(t *testing.T, dir string) {
	saveStore(t, n.store(), filepath.Join(dir, "store"))
	n.saveObservations(t, dir)
}

func saveStore(t *testing.T, from, to string) {
	ok(t, os.CopyFS(to, os.DirFS(from)))
	ok(t, os.RemoveAll(filepath.Join(to, "BALLAST"))) // reserved disk space, which a node allocates again
}

func (n *node) saveObservations(t *testing.T, dir string) {
	n.observations.Time = time.Now()
	ok(t, os.WriteFile(filepath.Join(dir, observationsFile), must(json.MarshalIndent(n.observations, "", " "))(t), 0o644))
}

// fillLog makes the first release write its index. That release writes the index only after 48 MiB
// of log entries, and not at shutdown.
func fillLog(s *scene) {
	c, body := s.stomp(), strings.Repeat("x", 200<<10)
	id := c.subscribe("/queue/filler")
	for range (48 << 20) / len(body) {
		c.send("/queue/filler", body)
		c.consume(id, body)
	}
}
