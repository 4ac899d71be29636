package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/storedir"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
)

// These files in the data directory describe the last start.
const (
	singleStoreFile  = "single-store"      // the store directory, if the node ran alone
	guardedStoreFile = "store-with-logins" // the store directory, if a configuration file required logins
	separatorFile    = storedir.Separators // the path separators, if there were any
	stopTimeoutFile  = "stop-timeout"      // the time that the node may take to stop
)

// recordStart writes the files that the next stop or start reads, and removes those that no longer apply.
func recordStart(cfg *config.Config) error {
	record := func(file, value string, applies bool) error {
		name := filepath.Join(cfg.DataDir, file)
		if !applies {
			return os.RemoveAll(name)
		}
		if recorded, _ := os.ReadFile(name); string(recorded) == value {
			return nil
		}
		return os.WriteFile(name, []byte(value), 0o640)
	}
	separators := cfg.Messaging.PathSeparators
	err := errors.Join(record(singleStoreFile, cfg.Store.Dir, cfg.Store.Replicas <= 1), record(separatorFile, separators, separators != ""),
		record(stopTimeoutFile, cfg.StopTimeout.String(), true))
	if err == nil {
		err = os.RemoveAll(copiedSeparatorFile(cfg))
	}
	if cfg.File == "" {
		return err
	}
	return errors.Join(err, record(guardedStoreFile, cfg.Store.Dir, cfg.Access != nil))
}

// checkAgainstLastStart returns an error if the configuration lacks something on which the stored data depends.
func checkAgainstLastStart(cfg *config.Config) error {
	return errors.Join(checkStoreKept(cfg), checkLoginsKept(cfg), checkSeparatorsKept(cfg), checkFollowKept(&cfg.Store))
}

// checkFollowKept returns an error if a standby node would start as a member, which sets a log without an identity aside.
func checkFollowKept(s *config.Store) error {
	if len(s.Follow) > 0 || !exists(filepath.Join(s.Dir, "PRIMARY")) || exists(filepath.Join(s.Dir, "IDENTITY")) {
		return nil
	}
	return fmt.Errorf("%s is the store of a standby node, but follow is not set. To serve its messages, "+
		"start the node with follow, and run quorate site promote. To start without them, move the store away", s.Dir)
}

// copiedSeparatorFile returns the place at which a restore or a standby node puts the separatorFile of its source.
func copiedSeparatorFile(cfg *config.Config) string {
	return filepath.Join(store.Place(vfs.Default, filepath.Join(cfg.Store.Dir, storedir.State)), separatorFile)
}

// checkSeparatorsKept returns an error if a path separator was removed. The store has only the converted names, so it
// cannot show which clients use the separator.
func checkSeparatorsKept(cfg *config.Config) error {
	recorded, err := os.ReadFile(copiedSeparatorFile(cfg))
	if err != nil {
		recorded, _ = os.ReadFile(filepath.Join(cfg.DataDir, separatorFile)) // most nodes have no such file
	}
	if strings.Trim(string(recorded), cfg.Messaging.PathSeparators) == "" || cfg.Messaging.SeparatorOff() ||
		!exists(filepath.Join(cfg.Store.Dir, storedir.Log)) {
		return nil
	}
	return fmt.Errorf("the store last ran with the path separator %.20q, so its queues and subscriptions would miss the messages that are sent with it. "+
		"Restore destinationPathSeparatorPlugin. To remove it, drain and delete those whose clients use the separator, and start once with pathSeparator=\"none\"", recorded)
}

// checkLoginsKept returns an error if a store would lose its logins because no configuration file is read. The file may be
// missing, or a flag or variable may have ended the search for it.
func checkLoginsKept(cfg *config.Config) error {
	if cfg.File != "" || cfg.Access != nil { // variables can define a login too
		return nil
	}
	name := filepath.Join(cfg.DataDir, guardedStoreFile)
	recorded, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) || !exists(filepath.Join(cfg.Store.Dir, "IDENTITY")) {
		return nil
	}
	// The installation may have moved, so only another store that still exists can be the recorded one.
	own, _ := os.Stat(cfg.Store.Dir)
	if other, err := os.Stat(string(recorded)); err == nil && !os.SameFile(own, other) {
		return nil
	}
	return fmt.Errorf("the store in %s last ran with the logins of a configuration file, but no file is read now. "+
		"Name that file with --config, and check that it selects this store. To run without its logins, delete %s", cfg.Store.Dir, name)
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
