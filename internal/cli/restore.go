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
	"time"

	"filippo.io/age"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/recovery"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/storage/wal"
)

// missingSubscriptions is the warning of each command that continues from an earlier state.
const missingSubscriptions = "any later durable subscriptions are missing and collect nothing: create them again before producers and bridges connect\n"

// endedCredentials is the notice of each command that creates a new cluster from a store.
const endedCredentials = "the former cluster's generated console password is not valid in the new cluster: run quorate password show for a new one\n" +
	"users, the security token and certificates come from the configuration: use its current files, so that nothing revoked returns\n"

const salvageAdvice = "after this restore, to list the messages that only a former store may have, run: quorate store salvage DIR --after %v\n"

// A restoreRun holds the options that apply to every kind of backup.
type restoreRun struct {
	keys        []age.Identity
	allowDamage bool
	replace     bool
}

// A restoredStore is the result of "restore".
type restoredStore struct {
	Store      string        `json:"store"`
	Position   wal.Index     `json:"position"`
	After      string        `json:"after"`              // the value for "store salvage --after"
	Messages   *uint64       `json:"messages,omitempty"` // nil if unknown
	Unreadable int           `json:"unreadable"`
	Backup     *backupResult `json:"backup"`
}

func restoreCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "restore BACKUP",
		Short: "Create a new cluster from a backup",
		Long: `Creates the store of this node from a backup. BACKUP is a directory that 'quorate backup' has
written, an archive file, or - for an archive on standard input. The node must be stopped, and
its store directory must be empty. The command verifies every record.

Run the command on one node only. When that node starts, it is the first node of a new cluster
with all data of the backup. Start the other nodes with empty stores, and they catch up. A node
that still has its old store cannot join.

The restored node does not serve while it reaches a node of the original cluster, and it never
stops such a node. If a majority of them returns later, the restored node gives way. Add --replace
if the original cluster is given up but its stores still exist. Its nodes then stop for good when
they meet the restored cluster.

--until restores an earlier point in time, if the backup's log covers it.

  quorate restore /backup/orders --config conf/activemq.xml
  quorate restore /backup/orders --config conf/activemq.xml --until '2026-12-24 11:59'
  quorate restore /backup/orders --store data/leveldb --until 90m

If several restored nodes start together, none accepts clients: move the stores of all but one
away. Times have a resolution of one second, and a node that restarts loses the times of the
entries that it has written since the last backup run.`,
		Args: cobra.ExactArgs(1),
	}
	s := localSocketsOf(c)
	store := c.Flags().String("store", "", "store directory to create; the default is the store directory in the configuration")
	until := c.Flags().String("until", "", "restore up to this point: a time, a duration before now such as 90m, or the number of a log entry")
	broker := c.Flags().String("broker", "", "`name` of the broker whose backup is restored; the default is the brokerName in the configuration")
	var o restoreRun
	c.Flags().BoolVar(&o.allowDamage, "allow-damage", false, "restore the intact messages of a damaged backup")
	c.Flags().BoolVar(&o.replace, "replace", false, "stop the nodes of the original cluster for good if they return")
	identities := identityFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		u, err := parseUntil(*until, time.Now())
		if err != nil {
			return usageError{err}
		}
		if o.keys, err = identities(); err != nil {
			return err
		}
		dir := *store
		if dir == "" {
			if s.file == "" && os.Getenv(config.FileVariable) == "" && (len(s.data) > 0 || os.Getenv("QUORATE_DATA") != "") {
				// The location of the store depends on whether the node is started with a file or
				// with flags. Do not guess, because the node would silently ignore a store in the
				// wrong location.
				return usageError{errors.New("the data directory does not determine the location of the store: specify the node's --config, or --store DIR (DATA/store for a node without a configuration file)")}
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
		// The restored files and their new parents get the owner of this directory, which is the node's user.
		ownerModel, _ := nearestExisting(dir)
		created := dir
		for created != ownerModel && filepath.Dir(created) != ownerModel {
			created = filepath.Dir(created)
		}
		if target, err := filepath.EvalSymlinks(dir); err == nil { // CopyOwner follows no link
			ownerModel, created = target, target
		}
		if info, statErr := os.Stat(args[0]); args[0] == "-" || statErr == nil && !info.IsDir() {
			if *until != "" {
				return usageError{errors.New("--until requires a backup directory: an archive holds a single point in time and no log")}
			}
			err = o.restoreArchive(c, args[0], *broker, dir)
		} else {
			err = o.restoreDirectory(c, args[0], *broker, u, dir)
		}
		if err != nil && (created == ownerModel || !exists(created)) {
			return err
		}
		// A directory that a failed restore has created is the model for the next attempt.
		return cmp.Or(err, recovery.CopyOwner(recovery.Disk, ownerModel, created))
	}
	return c
}

// restoreArchive restores an archive from a file, or from the standard input if the name is "-".
func (o restoreRun) restoreArchive(c *cobra.Command, name, broker, dir string) error {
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
	return o.restoreStream(ctx, c.OutOrStdout(), in, broker, dir)
}

// restoreDirectory restores the broker's backup that covers the point u.
func (o restoreRun) restoreDirectory(c *cobra.Command, name, broker string, u backup.Until, dir string) error {
	all, err := backup.Copies(vfs.Default, name)
	if n := len(all); err != nil && n > 0 {
		err = fmt.Errorf("%w\nto restore another backup, name its own directory; the newest is %s", err, filepath.Join(name, all[n-1].Name))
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
		fmt.Fprintf(c.OutOrStdout(), "%s is a backup of an earlier cluster, whose messages are not in the selected backup: %s\nto restore it instead, name %s\n", other.Name, describeCopy(other), filepath.Join(name, other.Name))
	}
	return o.restore(c.Context(), c.OutOrStdout(), from, at, dir)
}

// earlierUnrelatedCopy returns the latest backup that is older than from and belongs to a cluster
// from which from's cluster does not descend. It returns nil if there is none. Such a backup exists
// if a cluster was started empty after a data loss and was then backed up to the same directory.
func earlierUnrelatedCopy(all []*backup.Copy, from *backup.Copy) *backup.Copy {
	for _, c := range slices.Backward(all[:slices.Index(all, from)]) {
		if !backup.DescendsFrom(from.Cluster, c.Cluster) {
			return c
		}
	}
	return nil
}

func (o restoreRun) restore(ctx context.Context, out io.Writer, from *backup.Copy, at wal.Index, dir string) error {
	from.Identities, from.AllowDamage, from.Replaces = o.keys, o.allowDamage, o.replace
	if err := backup.Vacant(vfs.Default, dir); err != nil { // the advice must not seem to describe an existing store
		return err
	}
	// The advice comes first if the manifest determines it, because a command that is killed at its end leaves a usable store.
	end := replica.LandmarkAt(nil, from.History, at)
	early := end != replica.LandmarkAt(nil, from.History, at-1)
	if o.allowDamage { // a former store may have intact copies of earlier messages
		end, early = replica.Landmark{}, true
	}
	if early {
		fmt.Fprintf(out, salvageAdvice, end)
	}
	if err := from.Restore(ctx, vfs.Default, dir, at); err != nil {
		return err
	}
	if from.Unreadable > 0 {
		fmt.Fprintf(out, "the damage has made %s unreadable; unless they were consumed, the count below includes them, and the node logs them as lost\n", plural(from.Unreadable, "message"))
	}
	result := &restoredStore{Store: dir, Position: at, Unreadable: from.Unreadable, Backup: backupResultOf(from)}
	contents, end := result.describe(from)
	result.After = fmt.Sprint(end)
	setResult(ctx, result)
	if !early {
		fmt.Fprintf(out, salvageAdvice, end)
	}
	if !o.replace {
		fmt.Fprintln(out, "this restore does not stop the original cluster; if that cluster is given up, move its stores away, or restore with --replace")
	}
	_, err := fmt.Fprintf(out, "%s now holds the store of %s as of log entry %d; %s\nstart this node first, then start the other nodes with empty stores; do not restore on them\n"+
		missingSubscriptions+endedCredentials, dir, cmp.Or(from.Broker, from.Node), at, contents)
	return err
}

// restoreStream restores an archive. It unpacks the archive next to the store directory.
func (o restoreRun) restoreStream(ctx context.Context, out io.Writer, in io.Reader, broker, dir string) (err error) {
	if err := backup.Vacant(vfs.Default, dir); err != nil { // fail before reading the whole archive
		return err
	}
	tmp := filepath.Clean(dir) + ".quorate-unpack.tmp"
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	if err := os.RemoveAll(tmp); err != nil { // the leftovers of a killed command could be mistaken for the contents of an empty archive
		return err
	}
	pipe, w := io.Pipe() // unlike a read from standard input, a read from the pipe can be cancelled
	go func() {
		_, err := io.Copy(w, in)
		_ = w.CloseWithError(err)
	}()
	defer context.AfterFunc(ctx, func() { _ = w.CloseWithError(ctx.Err()) })()
	defer pipe.Close()
	archive, err := decryptArchive(pipe, o.keys)
	if err != nil {
		return err
	}
	from, err := backup.Unpack(ctx, vfs.Default, tmp, archive)
	if err == nil {
		_, err = copiesOf([]*backup.Copy{from}, broker)
	}
	if err != nil {
		return err
	}
	return o.restore(ctx, out, from, from.Position, dir)
}

// parseUntil parses a time in the past, a duration before now, or the number of a log entry.
func parseUntil(text string, now time.Time) (u backup.Until, err error) {
	if text == "" {
		return u, nil
	}
	if n, err := strconv.ParseUint(text, 10, 62); err == nil && n > 0 {
		return backup.Until{Position: wal.Index(n)}, nil
	}
	at, err := parsePast(text, now)
	if err == nil && at.After(now) {
		err = fmt.Errorf("%s is in the future", text)
	}
	return backup.Until{Time: at}, err
}
