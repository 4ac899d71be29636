package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/backup"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/daemon"
	"github.com/quorate/quorate/internal/platform"
)

// A copying is what the flags of backup say.
type backupRun struct {
	*sockets
	store    string
	keep     int
	rate     int
	logOnly  bool
	archive  string // of export: where the standard output goes
	storeDir string // directory of the store that is copied
}

func backupCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "backup DIR",
		Short: "Copy the store of a node, which goes on serving",
		Long: `Copies the store of a running node into DIR: queues, subscriptions, scheduled messages
and transactions as they were at one moment, and what came after it while the copy was
made. The next run into the same DIR sends only what is new; each copy is whole by
itself. An interrupted run leaves nothing that counts, and the next one goes on with
what it brought. DIR may be a - for a tar archive at the standard output.

Of several nodes a slave is copied. A command on the node's machine needs no login.

  quorate backup /backup/orders --config conf/activemq.xml           each night
  quorate backup /backup/orders --config conf/activemq.xml --log     each minute, so that any moment can be restored
  quorate backup - --data data | ssh vault 'cat > orders.tar'
  quorate backup /backup/orders --store data/leveldb                 of a node that does not run

  quorate backup check /backup/orders
  quorate restore /backup/orders --config conf/activemq.xml`,
		Args: cobra.ExactArgs(1),
	}
	o := &backupRun{sockets: socketsOf(c)}
	c.Flags().StringVar(&o.store, "store", "", "directory of the store of a node that does not run, instead of a running node")
	numberVar(c.Flags(), &o.keep, "keep", 0, "remove the oldest copies in DIR until so many are left; 0 keeps all")
	bytesVar(c.Flags(), &o.rate, "rate", 20<<20, "bytes that are read a second at most; 0 for no limit")
	c.Flags().BoolVar(&o.logOnly, "log", false, "bring only what the newest copy in DIR lacks of the log")
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		lowerPriority()
		return o.run(ctx, c, args[0])
	}
	c.AddCommand(backupCheckCommand())
	return c
}

func (o *backupRun) run(ctx context.Context, c *cobra.Command, to string) (err error) {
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
	opts := backup.Options{Rate: int64(o.rate)}
	if f, ok := c.ErrOrStderr().(*os.File); ok && isTerminal(f) {
		opts.Tell = backupProgress(f, time.Now)
	}
	if to == "-" {
		if o.logOnly || o.keep > 0 {
			return usageError{errors.New("--log and --keep are for a directory")}
		}
		made, err := backup.Stream(ctx, from, c.OutOrStdout(), opts)
		if err == nil {
			fmt.Fprintf(c.ErrOrStderr(), "copied the state at entry %d\n", made.Position)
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
	printRemoved(c.OutOrStdout(), made.Gone)
	if err != nil {
		return err
	}
	if all, _ := backup.Copies(vfs.Default, to); len(brokersOf(all)) > 1 { // backup check reports damaged copies
		fmt.Fprintf(c.ErrOrStderr(), "quorate: %s has copies of the brokers %s: give each broker its own directory, because --keep and --log do not distinguish them\n", to, printable(strings.Join(brokersOf(all), " and ")))
	}
	return o.reportAndPrune(c.OutOrStdout(), r, &made)
}

// openBackup waits for a command that brings the log: at full minutes both may begin at once.
func openBackup(ctx context.Context, note io.Writer, dir string) (*backup.Repository, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for reported := false; ; reported = true {
		r, err := backup.Open(vfs.Default, dir)
		if !errors.Is(err, backup.ErrBusy) {
			return r, err
		}
		if !reported {
			fmt.Fprintf(note, "quorate: %v: waiting for it\n", err)
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// tell says what was made, and removes old copies.
func (o *backupRun) reportAndPrune(out io.Writer, r *backup.Repository, made *backup.Made) error {
	h := made.Holds
	fmt.Fprintf(out, "%s: %s\n", made.Name, describeCopy(made.Copy))
	fmt.Fprintf(out, "%s were copied, %s were there already\n", size(made.Sent), size(made.Linked))
	if made.Gap {
		fmt.Fprintln(out, "the log between the copy before and this one is gone: no moment between them can be restored; run backup --log more often")
	}
	if o.keep <= 0 || h == nil {
		return nil
	}
	removed, err := r.Prune(o.keep)
	printRemoved(out, removed)
	return err
}

func printRemoved(out io.Writer, copies []string) {
	for _, name := range copies {
		fmt.Fprintf(out, "%s was removed\n", name)
	}
}

// log adds to the newest copy what has come since.
func (o *backupRun) archiveLog(ctx context.Context, out io.Writer, r *backup.Repository, dir string, from backup.Source, opts backup.Options) error {
	newest, err := r.Newest()
	if err != nil {
		return err
	}
	if newest == nil {
		return fmt.Errorf("%s has no copy yet: make one without --log", dir)
	}
	gap, err := r.Grow(ctx, from, newest, 0, opts)
	if err != nil {
		return err
	}
	if gap {
		return fmt.Errorf("the node's log no longer has what follows %s: make a new copy, without --log", newest.Name)
	}
	end := newest.End()
	_, err = fmt.Fprintf(out, "%s reaches to entry %d, %s\n", newest.Name, end.Position, formatTime(end.Time))
	return err
}

// source returns what is copied: the node that was copied before, which keeps its log for the next run, or else a slave if there is one.
func (o *backupRun) source(ctx context.Context, note io.Writer, before string) (backup.Source, func() error, error) {
	if o.store != "" {
		o.storeDir = o.store
		s, err := backup.OpenStopped(vfs.Default, o.store, Version)
		if err != nil {
			return nil, nil, err
		}
		return s, s.Close, nil
	}
	clients, err := o.clients()
	if err != nil {
		return nil, nil, err
	}
	answers, responders, err := queryStatus(ctx, clients)
	if len(answers) == 0 {
		return nil, nil, err
	}
	i := bestSource(answers, before)
	if !answers[i].Ready {
		fmt.Fprintf(note, "quorate: %s is not ready (%s): the copy may lack what others have\n", answers[i].Node, printable(answers[i].Reason))
	}
	o.storeDir = answers[i].Store.Directory
	return &backup.Remote{Client: responders[i].HTTP(), URL: "http://node"}, func() error { return nil }, nil
}

// bestSource returns which node to copy: one that is ready, if there is any.
func bestSource(answers []console.Status, before string) int {
	rank := func(s console.Status) int {
		switch {
		case !s.Ready:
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

// readerOf is the name under which a node keeps its log for the next run into a directory.
func readerName(dir string) string {
	host, _ := os.Hostname()
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	return host + ":" + dir
}

func formatTime(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05") }

// holding says in a line what a copy holds.
func describeCopy(c *backup.Copy) string {
	end := c.End()
	text := fmt.Sprintf("the state at entry %d, %s", c.Position, formatTime(c.Time))
	if h := c.Holds; h != nil {
		text = fmt.Sprintf("%d messages, %d scheduled, %d queues and topics, %d subscriptions at entry %d, %s",
			h.Messages, h.Scheduled, h.Queues, h.Subscriptions, c.Position, formatTime(c.Time))
	}
	if end.Position > c.Position {
		text += fmt.Sprintf("; the log after it reaches to entry %d, %s", end.Position, formatTime(end.Time))
	}
	return text
}

func backupCheckCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "check DIR",
		Short: "Read a backup, compare it with its checksums, and tell what it holds",
		Long: `Reads every copy in DIR, or the one whose directory it is, and says what it holds and up
to which moment it can be restored. Nothing is changed. The exit code is 1 if something
is damaged or missing, or if there is no copy.

With --digest it also puts the newest copy together and prints the sum over its contents
at its last entry. It is that of store verify --compare at the same entry.`,
		Args: cobra.ExactArgs(1),
	}
	digest := c.Flags().Bool("digest", false, "print the sum over the contents at the last entry")
	c.RunE = func(c *cobra.Command, args []string) error {
		lowerPriority()
		all, err := backup.Copies(vfs.Default, args[0])
		if err == nil && len(all) == 0 {
			err = fmt.Errorf("%s has no backup", args[0])
		}
		out := c.OutOrStdout()
		errs := []error{err}
		for _, b := range all {
			if err := b.Check(c.Context(), vfs.Default, prefixWriter{out, b.Name + ": "}); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", b.Name, err))
				continue
			}
			fmt.Fprintf(out, "%s: sound: %s\n", b.Name, describeCopy(b))
		}
		if err := errors.Join(errs...); err != nil || !*digest {
			return err
		}
		newest := all[len(all)-1]
		at := newest.End().Position
		sum, err := newest.Digest(c.Context(), vfs.Default, filepath.Join(args[0], "digest"), at)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(out, "%s: at entry %d: %x\n", newest.Name, at, sum)
		return err
	}
	return c
}

// lowerPriority is a variable because the tests that run a command in their own process must keep their priority.
var lowerPriority = daemon.LowerPriority
