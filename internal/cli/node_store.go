package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
)

// separatorFile, in the data directory, has the path separators of the last start, if there were any. Backups copy it.
const separatorFile = disk.SeparatorsFile

// recordStart writes the files that the next stop or start reads.
func recordStart(cfg *config.Config) error {
	err := replaceRecord(filepath.Join(cfg.DataDir, separatorFile), cfg.Messaging.Virtual.PathSeparators)
	if err == nil {
		err = os.RemoveAll(copiedFile(cfg, separatorFile))
	}
	return errors.Join(err, recordName(cfg), writeRecord(cfg))
}

// recordName writes the brokerName for checkNameKept. A standby node keeps the name of its primary site.
func recordName(cfg *config.Config) error {
	if isStandby(&cfg.Store) {
		return os.RemoveAll(filepath.Join(cfg.DataDir, disk.BrokerNameFile))
	}
	if err := replaceRecord(filepath.Join(cfg.DataDir, disk.BrokerNameFile), cfg.BrokerName); err != nil {
		return err
	}
	return os.RemoveAll(copiedFile(cfg, disk.BrokerNameFile))
}

func isStandby(s *config.Store) bool {
	return len(s.Follow) > 0 && !exists(filepath.Join(s.Dir, "IDENTITY"))
}

// checkNameKept returns an error if a broker with a duplex connector was renamed. Its bridges cannot fetch the backlog of
// the former name, because a copy of the cluster may still run under that name.
func checkNameKept(cfg *config.Config) error {
	file := copiedFile(cfg, disk.BrokerNameFile)
	if !exists(file) {
		file = filepath.Join(cfg.DataDir, disk.BrokerNameFile)
	}
	former, _ := os.ReadFile(file) // a data directory need not have the file
	if len(former) == 0 || string(former) == cfg.BrokerName || isStandby(&cfg.Store) || !exists(filepath.Join(cfg.Store.Dir, disk.LogDir)) ||
		!slices.ContainsFunc(cfg.Networks, func(n config.Network) bool { return n.Duplex }) {
		return nil
	}
	return fmt.Errorf("the store last ran with the brokerName %.100q, so a duplex connector would never fetch the topic messages that other brokers keep for that name. "+
		"Restore the name. To rename the broker, stop the publishers, let the bridges drain, and delete %s. Afterwards delete the former name's NC-DS_ subscriptions at the other brokers", former, file)
}

// replaceRecord removes the file if text is empty. On a full disk, it keeps the earlier content.
func replaceRecord(name, text string) error {
	if recorded, _ := os.ReadFile(name); text == "" {
		return os.RemoveAll(name)
	} else if string(recorded) == text {
		return nil
	}
	if err := disk.ReplaceFile(vfs.Default, filepath.Dir(name), filepath.Base(name), []byte(text), vfs.WriteCategoryUnspecified); err != nil {
		return err
	}
	return os.Chmod(name, 0o640)
}

// checkAgainstLastStart returns an error if the configuration lacks something on which the stored data depends.
func checkAgainstLastStart(cfg *config.Config) error {
	return errors.Join(checkFileKept(cfg), checkStoreKept(cfg), checkSeparatorsKept(cfg), checkNameKept(cfg), checkFollowKept(&cfg.Store))
}

// checkFollowKept returns an error if a standby node would start as a member, which sets a log without an identity aside.
func checkFollowKept(s *config.Store) error {
	if err := checkNotStandby(s.Dir); err != nil && len(s.Follow) == 0 {
		return fmt.Errorf("follow is not set, but %w. To start without them, move the store away", err)
	}
	return nil
}

// checkNotStandby returns an error for the first directory that is the store of a standby node.
func checkNotStandby(dirs ...string) error {
	for _, dir := range dirs {
		if exists(filepath.Join(dir, "PRIMARY")) && !exists(filepath.Join(dir, "IDENTITY")) {
			return fmt.Errorf("%s is the store of a standby node. To serve its messages, start the node with follow, and run quorate site promote", dir)
		}
	}
	return nil
}

// copiedFile returns the place at which a restore or a standby node puts a record of its source.
func copiedFile(cfg *config.Config, name string) string {
	return filepath.Join(store.Place(vfs.Default, filepath.Join(cfg.Store.Dir, disk.StateDir)), name)
}

// checkSeparatorsKept returns an error if a path separator was removed. The store has only the converted names, so it
// cannot show which clients use the separator.
func checkSeparatorsKept(cfg *config.Config) error {
	recorded, err := os.ReadFile(copiedFile(cfg, separatorFile))
	if err != nil {
		recorded, _ = os.ReadFile(filepath.Join(cfg.DataDir, separatorFile)) // most nodes have no such file
	}
	if strings.Trim(string(recorded), cfg.Messaging.Virtual.PathSeparators) == "" || cfg.Messaging.SeparatorOff() ||
		!exists(filepath.Join(cfg.Store.Dir, disk.LogDir)) {
		return nil
	}
	return fmt.Errorf("the store last ran with the path separator %.20q, so its queues and subscriptions would miss the messages that are sent with it. "+
		"Restore destinationPathSeparatorPlugin. To remove it, drain and delete those whose clients use the separator, and start once with pathSeparator=\"none\"", recorded)
}

// checkStoreKept returns an error if the node would enter a cluster with a new store, although it has a store in another
// directory. The other nodes cannot see that store, so they would bootstrap an empty cluster.
func checkStoreKept(cfg *config.Config) error {
	s := cfg.Store
	if s.Replicas == 1 || len(s.Follow) > 0 {
		return nil
	}
	if _, err := replica.Survey(vfs.Default, s.Dir); !errors.Is(err, fs.ErrNotExist) || exists(filepath.Join(s.Dir, disk.LogDir)) {
		return nil
	}
	var single string
	if last := lastStart(cfg); last.Bind == "" {
		single = last.Store
	}
	// The record may be missing, so the usual directories follow.
	for _, dir := range []string{single, filepath.Join(cfg.DataDir, "store"), filepath.Join(cfg.DataDir, "kahadb")} {
		if found, _ := replica.Survey(vfs.Default, dir); dir != "" && found != nil {
			return fmt.Errorf("this node has a store in %[1]s, but would enter the cluster with an empty store in %[2]s. "+
				"To keep its messages, set the store's directory to %[1]s. To start without them, stop the node and rename %[1]s", dir, s.Dir)
		}
	}
	return nil
}
