package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/recovery"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A backupResult describes one backup for --json.
type backupResult struct {
	Name      string         `json:"name"`
	Broker    string         `json:"broker"`
	Node      string         `json:"node"`
	Position  wal.Index      `json:"position"`
	Time      time.Time      `json:"time"`
	Holds     *store.Summary `json:"holds,omitempty"`
	LogEnd    wal.Index      `json:"logEnd,omitempty"` // the last entry that a restore can reach
	LogTime   time.Time      `json:"logTime,omitzero"`
	Encrypted bool           `json:"encrypted"`
}

func backupResultOf(c *backup.Copy) *backupResult {
	end := c.End()
	return &backupResult{c.Name, c.Broker, c.Node, c.Position, c.Time, c.Holds, end.Position, end.Time, len(c.Recipients) > 0}
}

// A madeBackup is the result of "backup".
type madeBackup struct {
	*backupResult          // nil if the backup has failed
	CopiedBytes   int64    `json:"copiedBytes"`
	ReusedBytes   int64    `json:"reusedBytes"`
	Gap           bool     `json:"gap"` // no time between the previous backup and this one can be restored
	Deleted       []string `json:"deleted"`
}

// A checkedBackup is an item of the result of "backup check".
type checkedBackup struct {
	*backupResult
	Intact  bool   `json:"intact"`
	Problem string `json:"problem,omitempty"`
	Digest  string `json:"digest,omitempty"`
}

// A backupRun holds the flags and the state of one run of backup or export.
type backupRun struct {
	*sockets
	store      string
	keep       int
	rate       int
	logOnly    bool
	recipients []string
	archive    string // for export: the file that receives the archive
	result     madeBackup
	storeDir   string // store directory of the source node
}

func backupCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "backup DIR",
		Short: "Back up the store of a node without interrupting service",
		Long: `Backs up the store of a running node to the directory DIR. A backup contains the queues,
subscriptions, scheduled messages and transactions at one point in time, and the log
entries that were written while the backup ran. If DIR is -, the command writes a tar
archive to standard output.

Later runs with the same DIR transfer only new data, but each backup is complete by itself.
An interrupted backup is never used for a restore. The next run reuses the files that were
already copied.

If several nodes are given, the command prefers a slave. On the node's own machine it
needs no login. With --url, it needs the role admin.

  quorate backup /backup/orders --config conf/activemq.xml           full backup, for example every night
  quorate backup /backup/orders --config conf/activemq.xml --log     archive the log, for example every minute
  quorate backup - --data data | ssh vault 'cat > orders.tar'
  quorate backup /backup/orders --store data/leveldb                 back up a stopped node
  quorate backup check /backup/orders
  quorate restore /backup/orders --config conf/activemq.xml

The command verifies every record, and fails if the node's store is damaged. --keep deletes
a backup only if a later one is intact.`,
		Args: cobra.ExactArgs(1),
	}
	o := &backupRun{sockets: socketsOf(c)}
	c.Flags().StringVar(&o.store, "store", "", "back up this store directory of a stopped node instead of a running node")
	numberVar(c.Flags(), &o.keep, "keep", 0, "keep this many backups in DIR and delete older ones; 0 keeps all")
	bytesVar(c.Flags(), &o.rate, "rate", 20<<20, "maximum number of bytes read per second; 0 means no limit")
	c.Flags().BoolVar(&o.logOnly, "log", false, "only append new log entries to the latest backup in DIR, for point-in-time restore")
	c.Flags().StringArrayVar(&o.recipients, "recipient", nil, "encrypt to this age public `key`, or to the keys in this file; can be repeated")
	c.RunE = func(c *cobra.Command, args []string) error {
		if args[0] == "-" && wantsJSON(c.Context()) {
			return usagef("the archive needs standard output: omit --json, or use quorate export --file FILE")
		}
		ctx, stop := interruptible(c.Context())
		defer stop()
		if !o.logOnly { // a starved archive would fall behind the node's logLimit, and get a gap
			lowerPriority()
		}
		return o.run(ctx, c, args[0])
	}
	c.AddCommand(backupCheckCommand())
	return c
}

func (o *backupRun) run(ctx context.Context, c *cobra.Command, to string) (err error) {
	keys, err := publicKeys(o.recipients)
	if err != nil {
		return err
	}
	from, end, err := o.source(ctx, c.ErrOrStderr(), backup.CopiedFrom(vfs.Default, to))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, end()) }()
	place := to
	if to == "-" {
		place = o.archive
	}
	if place != "" {
		if err := outsideStore(place, o.storeDir); err != nil {
			return err
		}
	}
	opts := backup.Options{Rate: int64(o.rate), Recipients: keys}
	if f, ok := c.ErrOrStderr().(*os.File); ok && isTerminal(f) {
		opts.Tell = backupProgress(f, time.Now)
	}
	if to == "-" {
		if o.logOnly || o.keep > 0 {
			return usageError{errors.New("--log and --keep require a backup directory and cannot be used with an archive")}
		}
		made, err := backup.Stream(ctx, from, c.OutOrStdout(), opts)
		if err == nil {
			setResult(ctx, backupResult{Name: o.archive, Broker: made.Broker, Node: made.Node, Position: made.Position, Time: made.Time, Holds: made.Holds, Encrypted: len(keys) > 0})
			fmt.Fprintf(c.ErrOrStderr(), "backed up the state at log entry %d\n", made.Position)
		}
		if err == nil && !made.Verified {
			fmt.Fprintf(c.ErrOrStderr(), "quorate: the archive is not verified, because the node has version %s: unpack it, and run 'quorate backup check'\n", printable(made.Version))
		}
		return err
	}
	r, err := openBackup(ctx, c.ErrOrStderr(), to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	opts.Reader = readerName(to)
	if o.logOnly {
		return o.archiveLog(ctx, c.OutOrStdout(), r, to, from, opts)
	}
	opts.Keep, opts.Shared = o.keep, platform.SameDisk(to, o.storeDir)
	made, err := r.Make(ctx, from, opts)
	o.result = madeBackup{CopiedBytes: made.Sent, ReusedBytes: made.Linked, Gap: made.Gap, Deleted: []string{}}
	setResult(ctx, &o.result)
	o.noteRemoved(c.OutOrStdout(), made.Gone)
	if err != nil {
		return err
	}
	o.result.backupResult = backupResultOf(made.Copy)
	if all, _ := backup.Copies(vfs.Default, to); len(brokersOf(all)) > 1 { // the error is ignored, because "backup check" reports damaged backups
		fmt.Fprintf(c.ErrOrStderr(), "quorate: %s contains backups of the brokers %s: give each broker its own directory, because --keep and --log do not distinguish them\n", to, printable(strings.Join(brokersOf(all), " and ")))
	}
	return o.reportAndPrune(c.OutOrStdout(), r, to, &made)
}

// openBackup opens a backup directory. It waits up to a minute if another command is using the
// directory, because a nightly backup and a run with --log may start in the same minute.
func openBackup(ctx context.Context, note io.Writer, dir string) (*backup.Repository, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for reported := false; ; reported = true {
		r, err := backup.Open(vfs.Default, dir)
		if !errors.Is(err, backup.ErrBusy) {
			return r, err
		}
		if !reported {
			fmt.Fprintf(note, "quorate: %v: waiting until it finishes\n", err)
		}
		if timing.Sleep(ctx, 100*time.Millisecond) != nil {
			return nil, err
		}
	}
}

// reportAndPrune prints a summary of the new backup, and deletes old backups according to --keep.
func (o *backupRun) reportAndPrune(out io.Writer, r *backup.Repository, dir string, made *backup.Made) error {
	h := made.Holds
	fmt.Fprintf(out, "%s: %s\n", made.Name, describeCopy(made.Copy))
	fmt.Fprintf(out, "copied %s, reused %s\n", size(made.Sent), size(made.Linked))
	switch {
	case made.OtherCluster:
		fmt.Fprintln(out, "the previous backup belongs to another cluster, so no point in time between the two backups can be restored; this is expected after a restore or a recovery")
	case made.OtherKeys:
		fmt.Fprintln(out, "the previous backup is not encrypted to the same keys, so its archived log was not extended to this backup")
	case made.Gap:
		fmt.Fprintln(out, "the log entries between the previous backup and this backup are no longer available, so no point in time between them can be restored; "+
			"either the previous backup is damaged (run backup check), or the node has deleted the entries (run backup --log more often)")
	}
	if o.keep <= 0 || h == nil {
		return nil
	}
	removed, err := r.Prune(o.keep)
	if o.noteRemoved(out, removed); err != nil {
		return err
	}
	all, _ := backup.Copies(vfs.Default, dir) // "backup check" reports damaged backups
	for _, c := range all[:max(len(all)-o.keep, 0)] {
		fmt.Fprintf(out, "kept the old backup %s, which may have messages that the later backups lack: delete it when you no longer need them\n", c.Name)
	}
	return nil
}

func (o *backupRun) noteRemoved(out io.Writer, copies []string) {
	o.result.Deleted = append(o.result.Deleted, copies...)
	for _, name := range copies {
		fmt.Fprintf(out, "deleted the old backup %s\n", name)
	}
}

// archiveLog appends the node's new log entries to the latest backup.
func (o *backupRun) archiveLog(ctx context.Context, out io.Writer, r *backup.Repository, dir string, from backup.Source, opts backup.Options) error {
	newest, err := r.Newest()
	if err != nil {
		return err
	}
	if newest == nil {
		return fmt.Errorf("%s contains no backup yet: run the command without --log first", dir)
	}
	gap, err := r.Grow(ctx, from, newest, 0, opts)
	if err != nil {
		return err
	}
	if gap {
		return fmt.Errorf("the node no longer has the log entries that follow %s: make a new backup without --log", newest.Name)
	}
	setResult(ctx, backupResultOf(newest))
	end := newest.End()
	_, err = fmt.Fprintf(out, "%s now extends to log entry %d, %s\n", newest.Name, end.Position, formatTime(end.Time))
	return err
}

// source opens the store to back up, and returns a function that closes it. before names the node
// that the previous backup used.
func (o *backupRun) source(ctx context.Context, note io.Writer, before string) (backup.Source, func() error, error) {
	if o.store != "" {
		if _, err := o.remote.selected(true); err != nil {
			return nil, nil, err
		}
		o.storeDir = o.store
		if _, diverged, _ := replica.Diverged(vfs.Default, o.store); diverged { // OpenStopped reports an inaccessible directory
			return nil, nil, fmt.Errorf("the store %s has diverged and lacks data of the cluster: back up another node, and run 'quorate store salvage' on this store", o.store)
		}
		if s, _ := replica.Survey(vfs.Default, o.store); s != nil && s.Chosen && before != "" {
			return nil, nil, fmt.Errorf("the store %s was restored or recovered and has not served yet, so its backup could replace more recent ones: use an empty backup directory", o.store)
		}
		s, err := backup.OpenStopped(vfs.Default, o.store, Version)
		if err != nil {
			return nil, nil, errors.Join(err, checkNotStandby(o.store))
		}
		return s, func() (err error) {
			for _, name := range []string{"READERS", "LATEST-BACKUP"} { // the node must be able to read them after a backup by root
				if file := filepath.Join(o.store, name); exists(file) {
					err = errors.Join(err, recovery.CopyOwner(recovery.Disk, o.store, file))
				}
			}
			return errors.Join(err, s.Close())
		}, nil
	}
	clients, err := o.clients()
	if err != nil {
		return nil, nil, err
	}
	answers, responders, err := queryStatus(ctx, clients)
	if len(answers) == 0 {
		if errors.Is(err, console.ErrNotRunning) && o.archive == "" {
			err = advisedError{fmt.Errorf("%w; select a running node with --config, or the store of a stopped node with --store", err)}
		}
		return nil, nil, err
	}
	i := bestSource(answers, before)
	for code, text := range answers[i].AllNotes() {
		if code == console.NoteJoinRefused {
			return nil, nil, fmt.Errorf("back up a member of the cluster, because %s no longer receives its data: %s", answers[i].Node, printable(text))
		}
	}
	if !answers[i].Ready {
		fmt.Fprintf(note, "quorate: %s is not ready (%s): the backup may lack data that other nodes have\n", answers[i].Node, printable(answers[i].Reason))
	}
	if !responders[i].IsRemote() {
		o.storeDir = answers[i].Store.Directory
	}
	return &backup.Remote{Client: responders[i].HTTP(), URL: "http://node"}, func() error { return nil }, nil
}

// bestSource returns the index of the node to back up. It prefers ready, intact nodes. Among
// those, its first choice is before, the node that the previous backup used, because that node has
// retained its log for this run. Its second choice is a slave.
func bestSource(answers []console.Status, before string) int {
	rank := func(s console.Status) int {
		switch {
		case !s.Ready || s.Damage.Problem != "":
			return 0
		case s.Node == before:
			return 3
		case s.Role == console.Slave:
			return 2
		}
		return 1
	}
	best := 0
	for i := range answers {
		if rank(answers[i]) > rank(answers[best]) {
			best = i
		}
	}
	return best
}

// readerName returns the name that identifies the backup directory dir to a node. Under this name,
// the node retains the log entries that the next backup to dir needs.
func readerName(dir string) string {
	host, _ := os.Hostname()
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	return host + ":" + dir
}

func formatTime(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05") }

// describeCopy summarizes a backup in one line.
func describeCopy(c *backup.Copy) string {
	end := c.End()
	text := fmt.Sprintf("the state at log entry %d, %s", c.Position, formatTime(c.Time))
	if h := c.Holds; h != nil {
		text = fmt.Sprintf("%d messages, %d scheduled, %d queues and topics, %d subscriptions at log entry %d, %s",
			h.Messages, h.Scheduled, h.Queues, h.Subscriptions, c.Position, formatTime(c.Time))
	}
	if end.Position > c.Position {
		text += fmt.Sprintf("; the archived log extends to entry %d, %s", end.Position, formatTime(end.Time))
	}
	if len(c.Recipients) > 0 {
		text += "; encrypted"
	}
	return text
}

func backupCheckCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "check DIR",
		Short: "Verify the checksums of backups and show their contents",
		Long: `Reads every backup in DIR, and shows its contents and the latest point in time that it can
restore. DIR may also be the directory of a single backup. The command changes nothing.
The exit status is 1 if a file is damaged or missing, or if there is no backup. An encrypted
backup is checked without its key; --identity also proves that the key fits.

With --digest, the command also assembles the latest backup and prints a digest of its
contents at its last log entry. The digest equals that of 'quorate store verify --compare'
at the same entry.`,
		Args: cobra.ExactArgs(1),
	}
	digest := c.Flags().Bool("digest", false, "print a digest of the contents at the last log entry")
	identities := identityFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		keys, err := identities()
		if err != nil {
			return err
		}
		if info, err := os.Stat(args[0]); err == nil && !info.IsDir() {
			return fmt.Errorf("%s is not a directory: to check an archive, unpack it with tar, after 'age -d' if it is encrypted", args[0])
		}
		lowerPriority()
		all, err := backup.Copies(vfs.Default, args[0])
		if err == nil && len(all) == 0 {
			err = fmt.Errorf("%s contains no backup", args[0])
		}
		out := c.OutOrStdout()
		errs := []error{err}
		checked := make([]checkedBackup, len(all))
		setResult(c.Context(), checked)
		for i, b := range all {
			b.Identities = keys
			err := b.Check(c.Context(), vfs.Default, prefixWriter{out, b.Name + ": "})
			checked[i] = checkedBackup{backupResult: backupResultOf(b), Intact: err == nil, Problem: errorText(err)}
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", b.Name, err))
				continue
			}
			fmt.Fprintf(out, "%s: intact: %s\n", b.Name, describeCopy(b))
		}
		if err := errors.Join(errs...); err != nil || !*digest {
			return err
		}
		return checked[len(all)-1].printDigest(c.Context(), out, all[len(all)-1], args[0])
	}
	return c
}

// printDigest assembles a backup below dir, and prints the digest of its contents.
func (c *checkedBackup) printDigest(ctx context.Context, out io.Writer, b *backup.Copy, dir string) (err error) {
	if len(b.Recipients) > 0 { // decrypted messages must not reach the disk of the backups
		if dir, err = os.MkdirTemp("", "quorate-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	at := b.End().Position
	sum, err := b.Digest(ctx, vfs.Default, filepath.Join(dir, "quorate-digest.tmp"), at)
	if err != nil {
		return err
	}
	c.Digest = fmt.Sprintf("%x", sum)
	_, err = fmt.Fprintf(out, "%s: at entry %d: %s\n", b.Name, at, c.Digest)
	return err
}

// lowerPriority lowers the priority of this process, except in tests, whose busy machine would starve it.
func lowerPriority() {
	if timing.Factor() == 1 {
		daemon.LowerPriority()
	}
}
