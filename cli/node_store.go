package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/storedir"
	"github.com/quorate/quorate/replica"
)

// singleStoreFile is the file in the data directory that has the store directory of a single node.
const singleStoreFile = "single-store"

// recordSingleStore writes singleStoreFile, or removes it if the node is configured for a cluster.
func recordSingleStore(cfg *config.Config) error {
	name := filepath.Join(cfg.DataDir, singleStoreFile)
	if cfg.Store.Replicas > 1 {
		return os.RemoveAll(name)
	}
	if recorded, _ := os.ReadFile(name); string(recorded) == cfg.Store.Dir {
		return nil
	}
	return os.WriteFile(name, []byte(cfg.Store.Dir), 0o640)
}

// checkStoreKept returns an error if the node would enter a cluster with a new store, although it has a store in another
// directory. The other nodes cannot see that store, so they would bootstrap an empty cluster.
func checkStoreKept(cfg *config.Config) error {
	s := cfg.Store
	if s.Replicas == 1 || len(s.Follow) > 0 {
		return nil
	}
	if _, err := replica.Survey(vfs.Default, s.Dir); !errors.Is(err, fs.ErrNotExist) || exists(filepath.Join(s.Dir, storedir.Log)) {
		return nil
	}
	recorded, _ := os.ReadFile(filepath.Join(cfg.DataDir, singleStoreFile)) // version 0.3 has no such file, so the usual directories follow
	for _, dir := range []string{string(recorded), filepath.Join(cfg.DataDir, "store"), filepath.Join(cfg.DataDir, "kahadb")} {
		if found, _ := replica.Survey(vfs.Default, dir); dir != "" && found != nil {
			return fmt.Errorf("this node has a store in %[1]s, but would enter the cluster with an empty store in %[2]s. "+
				"To keep its messages, set the store's directory to %[1]s. To start without them, stop the node and rename %[1]s", dir, s.Dir)
		}
	}
	return nil
}
