package cli

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/console"
)

// A writeHook is an io.Writer that calls a function on each write. Tests use it to react when a
// command prints.
type writeHook func() error

func (r writeHook) Write(b []byte) (int, error) { return len(b), r() }

// The source of the previous backup is preferred, and then a slave. A node that is not ready is
// used only if no other node responds.
func TestBestSource(t *testing.T) {
	master, a, b := console.Status{Node: "m", Ready: true, Role: console.Master}, console.Status{Node: "a", Ready: true, Role: console.Slave}, console.Status{Node: "b", Ready: true, Role: console.Slave}
	unfit := console.Status{Node: "u", Role: console.Slave}
	for _, c := range []struct {
		answers []console.Status
		before  string
		want    int
	}{
		{[]console.Status{master, a, b}, "", 1},
		{[]console.Status{master, a, b}, "b", 2},
		{[]console.Status{a, master}, "m", 1},
		{[]console.Status{unfit, master}, "u", 1},
		{[]console.Status{unfit}, "", 0},
	} {
		if got := bestSource(c.answers, c.before); got != c.want {
			t.Errorf("nodes %+v, previous source %q: got %d, want %d", c.answers, c.before, got, c.want)
		}
	}
}

// A nightly backup that starts during a run with --log waits until that run has finished.
func TestBackupWaits(t *testing.T) {
	dir := t.TempDir()
	other, err := backup.Open(vfs.Default, dir)
	if err != nil {
		t.Fatal(err)
	}
	r, err := openBackup(t.Context(), writeHook(other.Close), dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

func TestSameDisk(t *testing.T) {
	dir := t.TempDir()
	for other, want := range map[string]bool{t.TempDir(): true, "/proc": false, dir + "/missing": false, "": false} {
		if got := platform.SameDisk(dir, other); got != want {
			t.Errorf("%q: %v, want %v", other, got, want)
		}
	}
}

func TestBackupOfAReplacedNodeIsRefused(t *testing.T) {
	data := t.TempDir()
	socket, err := console.Listen(filepath.Join(data, "quorate.sock"))
	if err != nil {
		t.Fatal(err)
	}
	node := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(console.Status{Node: "a", Notes: []string{"the node was replaced"}, NoteCodes: []console.NoteCode{console.NoteJoinRefused}})
	})}
	go func() { _ = node.Serve(socket) }()
	defer node.Close()
	for _, args := range [][]string{{t.TempDir()}, {t.TempDir(), "--log"}, {"-"}} {
		if _, text, code := quorate(t, append([]string{"backup", "--data", data}, args...)...); code == 0 || !strings.Contains(text, "back up a member") {
			t.Errorf("%v: status %d: %s", args, code, text)
		}
	}
}
