//go:build unix

package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console/password"
)

func TestSecretFilesArePrivate(t *testing.T) {
	t.Parallel()
	n := runPeers(t, 1, World{}, map[string]string{"console": "127.0.0.1:0"})[0]
	n.generate("show")
	dir := n.cfg.Store.Dir
	secrets := append(replica.SecretFiles(vfs.Default, dir), filepath.Join(n.cfg.DataDir, password.FileName))
	for _, when := range []string{"written", "corrected"} {
		n.Stop()
		<-n.Done()
		openUp(t, when, dir, 0o750, 0o755)
		for _, path := range secrets {
			openUp(t, when, path, 0o600, 0o644)
		}
		n.start()
		n.awaitReady()
	}
}

// openUp checks that a path has at most the permissions want, and then gives it those of an ordinary copy.
func openUp(t *testing.T, when, path string, want, open fs.FileMode) {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm()&^want != 0 {
		t.Errorf("%s is %s with the mode %v", path, when, info.Mode())
	}
	if err := os.Chmod(path, open); err != nil {
		t.Fatal(err)
	}
}
