package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestArchiveOverInstallation unpacks the release archive over an installation. Existing
// directories must keep their permissions (and their owner, if root unpacks the archive), because
// conf contains passwords and the broker's user writes to data.
func TestArchiveOverInstallation(t *testing.T) {
	dir := t.TempDir()
	for _, d := range []string{"new/bin", "new/conf/samples", "new/data", "installed/conf", "installed/data"} {
		if err := os.MkdirAll(filepath.Join(dir, d), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, d := range []string{"conf", "data"} {
		if err := os.Chmod(filepath.Join(dir, "installed", d), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "new/conf/samples/peers.xml"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, argv := range [][]string{
		{"../scripts/archive.sh", dir, "new", filepath.Join(dir, "new.tar.gz")},
		{"tar", "-xzf", filepath.Join(dir, "new.tar.gz"), "--strip-components=1", "-C", filepath.Join(dir, "installed")},
	} {
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", argv[0], err, out)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "installed/conf/samples/peers.xml")); err != nil {
		t.Error(err)
	}
	for _, d := range []string{"conf", "data"} {
		if info, err := os.Stat(filepath.Join(dir, "installed", d)); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("%s: %v, %v", d, info.Mode(), err)
		}
	}
}
