package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/recovery"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/security/protection"
)

// brokersOf returns the distinct broker names of the backups. A backup of a stopped node has no
// broker name.
func brokersOf(all []*backup.Copy) (names []string) {
	for _, c := range all {
		if c.Broker != "" && !slices.Contains(names, c.Broker) {
			names = append(names, c.Broker)
		}
	}
	return names
}

// copiesOf returns the backups that may be restored for a broker. If broker is empty, all backups
// must belong to the same broker.
func copiesOf(all []*backup.Copy, broker string) ([]*backup.Copy, error) {
	names := brokersOf(all)
	switch {
	case broker == "" && len(names) > 1:
		return nil, fmt.Errorf("the directory contains backups of the brokers %s: choose one with --broker NAME", strings.Join(names, " and "))
	case broker == "" || len(names) == 0:
		return all, nil
	case !slices.Contains(names, broker):
		return nil, fmt.Errorf("the backup belongs to the broker %s, not to %s: to restore it anyway, add --broker %s", strings.Join(names, " and "), broker, names[len(names)-1])
	}
	return slices.DeleteFunc(slices.Clone(all), func(c *backup.Copy) bool { return c.Broker != "" && c.Broker != broker }), nil
}

// outsideStore returns an error if a path is in the directory of a store. The path need not exist.
func outsideStore(path, storeDir string) error {
	home, err := os.Stat(storeDir)
	if err != nil {
		return nil // the store is not visible from here, for example because the node runs in a container
	}
	dir, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	for ; ; dir = filepath.Dir(dir) {
		if resolved, err := filepath.EvalSymlinks(dir); err == nil {
			dir = resolved
		}
		if info, err := os.Stat(dir); err == nil && os.SameFile(info, home) {
			return fmt.Errorf("%s is inside the store %s and would be lost with it: choose a location outside the store, preferably on another disk", path, storeDir)
		}
		if dir == filepath.Dir(dir) {
			return nil
		}
	}
}

// backupProgress returns a function that prints the progress of a backup at most once per second.
func backupProgress(out io.Writer, now func() time.Time) func(done, all int64) {
	last := now()
	return func(done, all int64) {
		if now().Sub(last) >= time.Second {
			last = now()
			fmt.Fprintf(out, "%s of %s copied\n", size(done), size(all))
		}
	}
}

// describe returns the message counts and the last entry of the store that was restored from a backup. It
// replays the log on a clone of the store.
func (r *restoredStore) describe(from *backup.Copy) (contents string, end replica.Landmark) {
	s, err := recovery.OpenState(recovery.Disk, r.Store, r.Position)
	if err == nil {
		defer s.Discard()
		end, err = replica.LandmarkAt(s.Log, from.History, r.Position), s.Failed()
	}
	if err != nil {
		return fmt.Sprintf("the number of messages is unknown: %v", err), end
	}
	u := s.Usage()
	r.Messages = new(u.Messages)
	contents = fmt.Sprintf("it has %d messages and %d scheduled messages", u.Messages, u.Jobs)
	if required := protection.In(protection.Required, s.Record); len(required) > 0 {
		contents += "\nthe restored cluster " + required.Requirement()
	}
	return contents, end
}
