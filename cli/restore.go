package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/backup"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/recovery"
	"github.com/quorate/quorate/wal"
)

func restoreCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "restore BACKUP",
		Short: "Found a new cluster from a backup",
		Long: `Makes the store of this node from a backup: a directory of quorate backup, an archive,
or - for an archive at the standard input. Run it on one node only. The node has to be
stopped, and its store's directory to be empty. When it starts, it is the first node of a new cluster with everything that the
backup has. The other nodes start with empty directories and catch up. A node that still
has the old store cannot join.

--until goes back to a moment, if the log of the backup has it: a time, how long ago that is,
or the number of an entry.

  quorate restore /backup/orders --config conf/activemq.xml
  quorate restore /backup/orders --config conf/activemq.xml --until '2026-12-24 11:59'
  quorate restore /backup/orders --store data/leveldb --until 90m`,
		Args: cobra.ExactArgs(1),
	}
	s := socketsOf(c)
	store := c.Flags().String("store", "", "directory of the store to make, instead of that of --config")
	until := c.Flags().String("until", "", "moment up to which it is restored")
	broker := c.Flags().String("broker", "", "`name` of the broker whose backup is restored; without it the brokerName of the configuration")
	c.RunE = func(c *cobra.Command, args []string) error {
		u, err := parseUntil(*until, time.Now())
		if err != nil {
			return usageError{err}
		}
		dir := *store
		if dir == "" {
			if s.file == "" && os.Getenv(config.FileVariable) == "" && (len(s.data) > 0 || os.Getenv("QUORATE_DATA") != "") {
				// The node may have been started with a file or with flags: a store in the wrong place would be passed over in silence.
				return usageError{errors.New("a data directory does not say where the node has its store: give its --config, or --store DIR (DATA/store if it has no file)")}
			}
			cfg, err := s.configuration()
			if err != nil {
				return err
			}
			if err := checkStorePlace(cfg); err != nil && len(s.data) == 0 {
				return err
			}
			dir = cfg.Store.Dir
			if cfg.File != "" {
				*broker = cmp.Or(*broker, cfg.BrokerName)
			}
		}
		ownerModel := dir // by whom the node runs as
		if !exists(dir) {
			ownerModel = filepath.Dir(filepath.Clean(dir))
		}
		if info, statErr := os.Stat(args[0]); args[0] == "-" || statErr == nil && !info.IsDir() {
			if *until != "" {
				return usageError{errors.New("--until is for a directory: an archive has one moment and no log")}
			}
			err = restoreArchive(c, args[0], *broker, dir)
		} else {
			err = restoreDirectory(c, args[0], *broker, u, dir)
		}
		if err != nil {
			return err
		}
		return recovery.CopyOwner(recovery.Disk, ownerModel, dir)
	}
	return c
}

// restoreArchive restores an archive from a file, or from the standard input if the name is "-".
func restoreArchive(c *cobra.Command, name, broker, dir string) error {
	in := c.InOrStdin()
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	}
	ctx, stop := interruptible(c.Context())
	defer stop()
	return restoreStream(ctx, c.OutOrStdout(), in, broker, dir)
}

// restoreDirectory restores the broker's copy that reaches a moment.
func restoreDirectory(c *cobra.Command, name, broker string, u backup.Until, dir string) error {
	all, err := backup.Copies(vfs.Default, name)
	if n := len(all); err != nil && n > 0 {
		err = fmt.Errorf("%w\nto restore another copy, name its own directory; the newest is %s", err, filepath.Join(name, all[n-1].Name))
	}
	if err == nil {
		all, err = copiesOf(all, broker)
	}
	if err != nil {
		return err
	}
	from, at, err := backup.Find(all, u)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.OutOrStdout(), "%s: %s\n", from.Name, describeCopy(from))
	if other := earlierUnrelatedCopy(all, from); other != nil {
		fmt.Fprintf(c.OutOrStdout(), "%s is of a cluster before it, whose messages are not in this one: %s\nto restore that instead, name %s\n", other.Name, describeCopy(other), filepath.Join(name, other.Name))
	}
	return restore(c.Context(), c.OutOrStdout(), from, at, dir)
}

// passedOver returns the last copy before another one that is of a cluster which that did not come out
// of; nil if there is none. A cluster may have begun empty after a loss, and have been copied since.
func earlierUnrelatedCopy(all []*backup.Copy, from *backup.Copy) *backup.Copy {
	for _, c := range slices.Backward(all[:slices.Index(all, from)]) {
		if !backup.CameOutOf(from.Cluster, c.Cluster) {
			return c
		}
	}
	return nil
}

func restore(ctx context.Context, out io.Writer, from *backup.Copy, at wal.Index, dir string) error {
	if err := from.Restore(ctx, vfs.Default, dir, at); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "%s has the store of %s as it was at entry %d; %s\nstart this node first, then the others with empty stores; do not restore on them\n",
		dir, cmp.Or(from.Broker, from.Node), at, describeContents(dir, at))
	return err
}

// restoreStream restores an archive, which is unpacked beside the store.
func restoreStream(ctx context.Context, out io.Writer, in io.Reader, broker, dir string) (err error) {
	if err := backup.Vacant(vfs.Default, dir); err != nil { // before all of it is read
		return err
	}
	tmp := filepath.Clean(dir) + ".unpacked"
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	if err := os.RemoveAll(tmp); err != nil { // of a command that was killed: that archive would take the place of one that does not come
		return err
	}
	pipe, w := io.Pipe() // which ends with ctx, as a read of the standard input does not
	go func() {
		_, err := io.Copy(w, in)
		_ = w.CloseWithError(err)
	}()
	defer context.AfterFunc(ctx, func() { _ = w.CloseWithError(ctx.Err()) })()
	defer pipe.Close()
	from, err := backup.Unpack(ctx, vfs.Default, tmp, pipe)
	if err == nil {
		_, err = copiesOf([]*backup.Copy{from}, broker)
	}
	if err != nil {
		return err
	}
	return restore(ctx, out, from, from.Position, dir)
}

// untilOf reads a moment of the past, or the number of an entry.
func parseUntil(text string, now time.Time) (u backup.Until, err error) {
	if text == "" {
		return u, nil
	}
	if n, err := strconv.ParseUint(text, 10, 62); err == nil && n > 0 {
		return backup.Until{Position: wal.Index(n)}, nil
	}
	var ago period
	if ago.Set(text) == nil {
		return backup.Until{Time: now.Add(-time.Duration(ago))}, nil
	}
	at, err := parseTime(text, now)
	if err == nil && at.After(now) && strings.Contains(text, ":") && !strings.Contains(text, "-") {
		at = at.AddDate(0, 0, -1) // the hour without a day, which moment looks for ahead
	}
	if err == nil && at.After(now) {
		err = fmt.Errorf("%s is not over yet", text)
	}
	return backup.Until{Time: at}, err
}
