package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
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
