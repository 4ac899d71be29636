package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cluster/recovery"
	"github.com/quorate/quorate/internal/console"
)

func clusterRecoverCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "recover [DIR...]",
		Short: "Create a new cluster from the best surviving store after a majority is lost",
		Long: `A cluster is available while a majority of its nodes have their stores. If a majority is
permanently lost, this command creates a new cluster from the most up-to-date surviving store.

DIR is a store directory, or a data directory that contains one. The default is the store of
the local node. If this machine can access the stores of several nodes, name all of them.

The command shows the log position of each store and the data that may be lost, and asks for
confirmation. It keeps the old store under another name. After its next start, the node serves
alone and adds the other nodes when they start with empty stores. Former members that return
with their old stores are rejected.

First make sure that the other disks are really lost, and not just unreachable or unmounted.
Run the command for one node only. If it is interrupted, run it again.
With --json, the command does not ask, and changes nothing unless --yes is given.`,
	}
	r := &recoverRun{}
	s := localSocketsOf(c)
	addYesFlag(c, &r.yes)
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx, stop := interruptible(c.Context())
		defer stop()
		r.ctx, r.in, r.out, r.json = ctx, c.InOrStdin(), c.OutOrStdout(), wantsJSON(ctx)
		dirs, err := r.directories(s, args)
		if err != nil {
			return err
		}
		return r.run(dirs)
	}
	return c
}

// A recoverRun holds the flags and the streams of one run of cluster recover.
type recoverRun struct {
	ctx       context.Context
	in        io.Reader
	out       io.Writer
	yes, json bool
}

// A recoverResult is the result of cluster recover. The report is missing if an earlier run has selected the store.
type recoverResult struct {
	*recovery.Report
	Recovered bool   `json:"recovered"`
	OldStore  string `json:"oldStore,omitempty"`
}

// directories returns the store directories that args and --data name, or else the store of the
// configured node.
func (r *recoverRun) directories(s *sockets, args []string) ([]string, error) {
	args = append(args, s.data...)
	if len(args) == 0 {
		cfg, err := s.configuration()
		if err != nil {
			return nil, err
		}
		args = []string{cfg.Store.Dir}
	}
	var dirs []string
	for _, arg := range args {
		abs, err := filepath.Abs(arg)
		if err != nil {
			return nil, err
		}
		if abs, err = findStore(abs); err != nil {
			return nil, err
		}
		if path, err := filepath.EvalSymlinks(abs); err == nil { // resolve symbolic links, because the new store must be created on the same disk as the old store
			abs = path
		}
		if !slices.Contains(dirs, abs) {
			dirs = append(dirs, abs)
		}
	}
	return dirs, nil
}

func (r *recoverRun) run(dirs []string) error {
	result := new(recoverResult)
	setResult(r.ctx, result)
	completed, err := recovery.Resume(recovery.Disk, dirs)
	if err != nil {
		return r.explainLock(err)
	}
	if completed != "" {
		result.Recovered = true
		fmt.Fprintf(r.out, "%s: completed the interrupted recovery\n", completed)
		return nil
	}
	plan, err := recovery.Prepare(recovery.Disk, dirs)
	if done, ok := errors.AsType[*recovery.DoneError](err); ok {
		result.Recovered = true
		fmt.Fprintln(r.out, done)
		return nil
	}
	if err != nil {
		return errors.Join(r.explainLock(err), checkNotStandby(dirs...))
	}
	defer plan.Close()
	result.Report = plan.Report
	if err = r.ctx.Err(); err == nil && !r.json {
		err = r.printReport(plan.Report)
	}
	if err == nil && !r.yes && !r.json {
		err = confirmRecover(plan.Report.Best).ask(r.ctx, r.in, r.out)
	}
	if err != nil || r.json && !r.yes {
		return errors.Join(err, plan.Discard())
	}
	// This comes first, because a run that completes an interrupted commit no longer knows the value.
	fmt.Fprintf(r.out, "\nTo list the messages that only another store may have, run: quorate store salvage DIR --after %v\n", plan.Report.End)
	old, err := plan.Commit()
	if err != nil {
		return err
	}
	result.Recovered, result.OldStore = true, old
	fmt.Fprintf(r.out, `
%s now holds the store of a new cluster. The old store was moved to %s.
Start this node: it will serve alone after a few seconds. Then move the old stores of the
other nodes away, if they still exist, and start those nodes. A node on a new disk may ask
for 'quorate cluster approve'.
`, plan.Report.Best, old)
	return nil
}

// printRunningNode prints the cluster status of the running node that uses the store in dir,
// because other nodes may have more recent stores. It returns an error instead if the cluster has a
// master.
func (r *recoverRun) printRunningNode(dir string) error {
	ctx, cancel := context.WithTimeout(r.ctx, 5*time.Second)
	defer cancel()
	st, err := console.NewClient(filepath.Join(filepath.Dir(dir), "quorate.sock")).Status(ctx)
	if err != nil {
		return nil // the caller reports that the store is in use
	}
	if st.Master != "" {
		return fmt.Errorf("the cluster has a master, %s: there is nothing to recover", st.Master)
	}
	return printCluster(r.out, []console.Status{st})
}

func confirmRecover(dir string) confirmation {
	return confirmation{"Messages that are not in this store will be left out. Continue only if no more recent store can be recovered.", "Create a new cluster from the store", dir}
}

// interruptible returns a context that is cancelled by Ctrl-C, SIGTERM or a terminal hangup, so
// that the command can remove its temporary files. Leftover hard links would keep the disk space of
// tables that the node later deletes.
func interruptible(ctx context.Context) (context.Context, context.CancelFunc) {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // a command under nohup must continue
		signals = append(signals, syscall.SIGHUP)
	}
	return signal.NotifyContext(ctx, signals...)
}

// explainLock returns err. If err reports that a running node has locked a store, explainLock first
// prints that node's cluster status.
func (r *recoverRun) explainLock(err error) error {
	locked, ok := errors.AsType[*recovery.LockError](err)
	if !ok {
		return err
	}
	return errors.Join(err, r.printRunningNode(locked.Dir))
}

// printReport prints the stores and the data that the recovery may lose.
func (r *recoverRun) printReport(p *recovery.Report) error {
	var rows [][]string
	for _, s := range p.Stores {
		state := []string{"", s.Trouble, s.Damage, s.IndexDamage}
		if s.Directory == p.Best {
			state[0] = "selected"
		}
		state = slices.DeleteFunc(state, func(text string) bool { return text == "" })
		rows = append(rows, []string{s.Directory, s.Node, strconv.FormatUint(s.Term, 10), strconv.FormatUint(s.Entry, 10), strings.Join(state, "; ")})
	}
	if err := printTable(r.out, []string{"STORE", "NODE", "TERM", "LAST ENTRY", ""}, rows, nil); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "\n%s has %d messages", p.Best, p.Messages)
	if p.Newest != nil {
		fmt.Fprintf(r.out, ", the newest sent at %s", p.Newest.Format(time.DateTime))
	}
	fmt.Fprint(r.out, ".")
	if p.Nodes > 1 {
		fmt.Fprintf(r.out, "\nIts cluster had %d nodes.", p.Nodes)
	}
	if p.Nodes > 1 && len(p.Missing) > 0 {
		fmt.Fprintf(r.out, " No intact store was given for %s.", strings.Join(p.Missing, ", "))
	}
	fmt.Fprintf(r.out, "\n\n%s\n", describeLoss(p))
	if len(p.Requires) > 0 {
		fmt.Fprintf(r.out, "The recovered cluster %s.\n", p.Requires.Requirement())
	}
	if !p.Complete || p.Diverged {
		fmt.Fprint(r.out, missingSubscriptions)
	}
	fmt.Fprint(r.out, endedCredentials)
	if p.BestStore().IndexDamage != "" {
		fmt.Fprintln(r.out, "The index of this store is damaged, so earlier messages may be lost too. Prefer an intact store with the same last entry.\n"+
			"Otherwise keep the other stores. When the new cluster runs, this command sends it all messages of another store, including\n"+
			"those that it already has: quorate store salvage DIR --after 0 --to URL")
	}
	return nil
}

// describeLoss describes the data that the recovery may lose.
func describeLoss(p *recovery.Report) string {
	best := p.BestStore()
	if p.Diverged {
		return "This store has diverged, and lacks all data that its cluster has confirmed since then, even if it has the highest entry.\n" +
			"If another store is left, recover that one, and then run quorate store salvage on this one."
	}
	if p.Complete {
		return "No confirmed data is lost: this store has all of it, unless one of the stores above was restored from an older copy."
	}
	if best.Damage != "" && p.Nodes == 1 {
		return fmt.Sprintf("The log of this store is damaged (%s). It is readable up to entry %d. Data that was confirmed after that entry is lost.", best.Damage, best.Entry)
	}
	byMissing := " by the nodes whose stores are missing"
	if p.Nodes == 1 {
		byMissing = ""
	}
	text := fmt.Sprintf("Any data that was confirmed after entry %d of term %d%s is lost.\n"+
		"An entry holds messages or acknowledgements, so consumed messages may also be redelivered.", best.Entry, best.Term, byMissing)
	if p.GivenUp {
		return text + "\nAn earlier recovery has already replaced this cluster with a new cluster. The new cluster has the data that was confirmed since then."
	}
	if p.MasterLost == nil {
		return text + "\nThe amount of lost data is unknown."
	}
	at := p.MasterLost.Format(time.DateTime)
	if !p.BehindMaster() {
		return fmt.Sprintf("%s\nThis node lost contact with its last master at %s, and was up to date at that time. Only data that was confirmed later is lost.", text, at)
	}
	return fmt.Sprintf("%s\nThis node lost contact with its last master at %s. The master's log then ended at entry %d, so %d entries and all data that was confirmed later are lost.",
		text, at, p.MasterEntry, p.MasterEntry-min(best.Entry, p.MasterEntry))
}

// findStore returns the store directory that dir is or contains.
func findStore(dir string) (string, error) {
	found, err := recovery.FindStore(recovery.Disk, dir)
	return found, withImportHint(err, dir)
}
