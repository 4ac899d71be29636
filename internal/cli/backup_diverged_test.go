package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// A backup of a diverged store would pass the verification, and could replace the cluster's backups.
func TestBackupRefusesDivergedStore(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "DIVERGED"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, code := runHere(t, "backup", t.TempDir(), "--store", dir); code == 0 || !strings.Contains(out, "has diverged") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

// A restore would select the empty backup of a node that was stopped before its first snapshot.
func TestBackupRefusesEmptyJoiner(t *testing.T) {
	dir, who := t.TempDir(), membership.NewIdentity("a")
	if err := errors.Join(who.Save(vfs.Default, dir), os.Mkdir(filepath.Join(dir, "log"), 0o750), os.Mkdir(filepath.Join(dir, "store"), 0o750)); err != nil {
		t.Fatal(err)
	}
	if out, code := runHere(t, "backup", t.TempDir(), "--store", dir); code == 0 || !strings.Contains(out, "has not received") {
		t.Errorf("exit code %d: %s", code, out)
	}
}
