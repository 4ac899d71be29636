package cli

import (
	"cmp"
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

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/recovery"
)

func clusterRecoverCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "recover [DIR...]",
		Short: "Make a new cluster out of the best store that is left, after a majority was lost",
		Long: `A cluster serves while more than half of its nodes have their stores. When the others
are lost for good, this command makes a new cluster out of the best store that is left.
DIR is a store directory, or a data directory with one in it. Without one it is that of
this machine's node. Give the stores of several nodes if this machine reaches them.

It tells how far each store is and what may be lost, and asks before it does anything.
The old directory is kept as it was, under another name. The node serves alone after its
next start, and takes in the others as they come, if they are empty. Former members that
come back with their stores are refused.

First make sure that the other disks are lost, and not only away or not mounted. Run it
for one node only. It may be interrupted and repeated.`,
	}
	r := &recoverRun{}
	s := socketsOf(c)
	addYesFlag(c, &r.yes)
	c.Flags().BoolVar(&r.json, "json", false, "print what is there, and what may be lost, as JSON; changes nothing without --yes")
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx, stop := interruptible(c.Context())
		defer stop()
		r.ctx, r.in, r.out = ctx, c.InOrStdin(), c.OutOrStdout()
		dirs, err := r.directories(s, args)
		if err != nil {
			return err
		}
		return r.run(dirs)
	}
	return c
}

// A recovery is one run of the command.
type recoverRun struct {
	ctx       context.Context
	in        io.Reader
	out       io.Writer
	yes, json bool
}

// directories returns the stores that were named, or that of the configured node.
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
		if path, err := filepath.EvalSymlinks(abs); err == nil { // the new store is to be on the same disk
			abs = path
		}
		if !slices.Contains(dirs, abs) {
			dirs = append(dirs, abs)
		}
	}
	return dirs, nil
}

func (r *recoverRun) run(dirs []string) error {
	completed, err := recovery.Resume(recovery.Disk, dirs)
	if err != nil {
		return r.explainLock(err)
	}
	if completed != "" {
		fmt.Fprintf(r.out, "%s: the recovery that was interrupted is complete now\n", completed)
		return nil
	}
	plan, err := recovery.Prepare(recovery.Disk, dirs)
	var done *recovery.DoneError
	if errors.As(err, &done) {
		fmt.Fprintln(r.out, done)
		return nil
	}
	if err != nil {
		return r.explainLock(err)
	}
	defer plan.Close()
	err = r.printReport(plan.Report)
	if err == nil && !r.yes && !r.json {
		err = confirmRecover(plan.Report.Best).ask(r.ctx, r.in, r.out)
	}
	if err != nil || r.json && !r.yes {
		return errors.Join(err, plan.Discard())
	}
	old, err := plan.Commit()
	if err != nil {
		return err
	}
	if !r.json {
		fmt.Fprintf(r.out, `
%s has the store of a new cluster. The former one is in %s, as it was.
Start this node: it serves alone after a few seconds. Then start the others without their
former stores: move those away, if there are any.
`, plan.Report.Best, old)
	}
	return nil
}

// tellRunning prints what the node that uses a store knows of the others, whose stores may
// be better.
func (r *recoverRun) printRunningNode(dir string) error {
	ctx, cancel := context.WithTimeout(r.ctx, 5*time.Second)
	defer cancel()
	st, err := console.NewClient(filepath.Join(filepath.Dir(dir), "quorate.sock")).Status(ctx)
	if err != nil {
		return nil // the caller says that there is a node
	}
	if st.Master != "" {
		return fmt.Errorf("the cluster has a master, %s: there is nothing to recover", st.Master)
	}
	return printCluster(r.out, []console.Status{st})
}

func confirmRecover(dir string) confirmation {
	return confirmation{"Messages that are not in this store will be left out. Continue only if no better store can be brought back.", "Create a new cluster from the store", dir}
}

// interruptible returns a context that ends when a person interrupts the command, or the terminal goes. What the
// command has begun would stay otherwise, and keep the room of tables that the node gives up.
func interruptible(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
}

// explainLock returns err. If err is about a locked store, it first asks that store's node about its cluster.
func (r *recoverRun) explainLock(err error) error {
	var locked *recovery.LockError
	if !errors.As(err, &locked) {
		return err
	}
	return errors.Join(err, r.printRunningNode(locked.Dir))
}

// show prints a prospect.
func (r *recoverRun) printReport(p *recovery.Report) error {
	if r.json {
		return printJSON(r.out, p)
	}
	var rows [][]string
	for _, s := range p.Stores {
		state := cmp.Or(s.Trouble, s.Damage)
		if s.Directory == p.Best {
			state = "the best one"
		}
		rows = append(rows, []string{s.Directory, s.Node, strconv.FormatUint(s.Term, 10), strconv.FormatUint(s.Entry, 10), state})
	}
	if err := printTable(r.out, []string{"STORE", "NODE", "TERM", "ENTRY", ""}, rows, nil); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "\n%s has %d messages", p.Best, p.Messages)
	if p.Newest != nil {
		fmt.Fprintf(r.out, ", the newest of %s", p.Newest.Format(time.DateTime))
	}
	fmt.Fprint(r.out, ".")
	if p.Nodes > 1 {
		fmt.Fprintf(r.out, "\nIts cluster had %d nodes.", p.Nodes)
	}
	if p.Nodes > 1 && len(p.Missing) > 0 {
		fmt.Fprintf(r.out, " Not given here are the stores of %s.", strings.Join(p.Missing, ", "))
	}
	fmt.Fprintf(r.out, "\n\n%s\n", describeLoss(p))
	return nil
}

// loss says what may be lost.
func describeLoss(p *recovery.Report) string {
	best := p.BestStore()
	if p.Complete {
		return "Nothing that was confirmed is lost: this store has all of it, unless one of those above was put back from an older copy."
	}
	if best.Damage != "" && p.Nodes == 1 {
		return fmt.Sprintf("The log of this store is damaged (%s). Entries up to %d can be read: what was confirmed after them is lost.", best.Damage, best.Entry)
	}
	byMissing := ", by nodes whose stores are missing"
	if p.Nodes == 1 {
		byMissing = ""
	}
	text := fmt.Sprintf("Lost is what was confirmed after entry %d of term %d%s. "+
		"An entry has one message or several,\nor acknowledgements: what was consumed there may come again.", best.Entry, best.Term, byMissing)
	if p.GivenUp {
		return text + "\nA person has given up this cluster before, and made another one out of one of its stores. That one has what was confirmed since."
	}
	if p.MasterLost == nil {
		return text + "\nIt is not known how much that is."
	}
	at := p.MasterLost.Format(time.DateTime)
	if !p.BehindMaster() {
		return fmt.Sprintf("%s\nThis node lost its last master on %s, and had everything then. Only what was confirmed later is lost.", text, at)
	}
	return fmt.Sprintf("%s\nThis node lost its last master on %s. The master's log ended with entry %d then: %d entries are missing, and what was confirmed later.",
		text, at, p.MasterEntry, p.MasterEntry-min(best.Entry, p.MasterEntry))
}

// findStore returns the store directory that dir is or contains.
func findStore(dir string) (string, error) {
	found, err := recovery.FindStore(recovery.Disk, dir)
	return found, withImportHint(err, dir)
}
