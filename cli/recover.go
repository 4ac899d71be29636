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
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/wal"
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
	r := &recovery{}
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
type recovery struct {
	ctx       context.Context
	in        io.Reader
	out       io.Writer
	yes, json bool
}

// A surveyed store is one that was looked at.
type surveyed struct {
	Directory string `json:"directory"`
	Node      string `json:"node,omitempty"`
	Term      uint64 `json:"term,omitempty"`
	Entry     uint64 `json:"entry,omitempty"` // the last one
	Trouble   string `json:"trouble,omitempty"`
	Damage    string `json:"damage,omitempty"` // of the log, of which a part can be read

	survivor *replica.Survivor
	broken   string // the damaged log
}

func (s *surveyed) end() replica.Position {
	return replica.Position{Term: s.Term, Index: wal.Index(s.Entry)}
}

// madeOf reports whether an earlier run made this store out of those that are given: it was
// interrupted when all was done, or nobody knew that it had come so far.
func (s *surveyed) madeOf(all []*surveyed) bool {
	return s.survivor != nil && s.survivor.Chosen && slices.ContainsFunc(all, func(o *surveyed) bool {
		return o.survivor != nil && seat.Succeeds(s.survivor.Identity.Cluster, o.survivor.Identity.Cluster)
	})
}

// directories returns the stores that were named, or that of the configured node.
func (r *recovery) directories(s *sockets, args []string) ([]string, error) {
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
		if abs, err = storeIn(abs); err != nil {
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

func (r *recovery) run(dirs []string) error {
	for _, dir := range dirs {
		if err := r.free(dir); err != nil {
			return err
		}
		done, err := resume(dir)
		if err != nil {
			return err
		}
		if done {
			fmt.Fprintf(r.out, "%s: the recovery that was interrupted is complete now\n", dir)
			return nil
		}
	}
	all := make([]*surveyed, 0, len(dirs))
	for _, dir := range dirs {
		s, release, err := r.survey(dir)
		if err != nil {
			return err
		}
		defer release()
		all = append(all, s)
	}
	if err := r.measure(all); err != nil {
		return err
	}
	if i := slices.IndexFunc(all, func(s *surveyed) bool { return s.madeOf(all) }); i >= 0 {
		fmt.Fprintf(r.out, "%s has the store of the new cluster already: start its node\n", all[i].Directory)
		return nil
	}
	if err := sameCluster(all); err != nil {
		return err
	}
	best := slices.MaxFunc(all, func(a, b *surveyed) int {
		return cmp.Or(cmp.Compare(b.Trouble, a.Trouble), cmp.Compare(a.Term, b.Term), cmp.Compare(a.Entry, b.Entry), cmp.Compare(b.Damage, a.Damage))
	})
	if best.Trouble != "" {
		return fmt.Errorf("%s cannot be used: %s", best.Directory, best.Trouble)
	}
	fresh, err := copyStore(best.Directory)
	if err != nil {
		return errors.Join(err, discard(best.Directory))
	}
	p, err := r.prospect(best, fresh, all)
	if err == nil {
		err = r.show(p)
	}
	if err == nil && !r.yes && !r.json {
		err = confirmRecover(best.Directory).ask(r.ctx, r.in, r.out)
	}
	if err != nil || r.json && !r.yes {
		return errors.Join(err, discard(best.Directory))
	}
	if err := replica.Refound(vfs.Default, fresh, best.survivor.Identity.Cluster); err != nil {
		return err
	}
	old, err := replace(best.Directory)
	if err != nil {
		return err
	}
	if !r.json {
		fmt.Fprintf(r.out, `
%s has the store of a new cluster. The former one is in %s, as it was.
Start this node: it serves alone after a few seconds. Then start the others without their
former stores: move those away, if there are any.
`, best.Directory, old)
	}
	return nil
}

// free refuses a store that is in use: another run of this command may wait for its answer, and what it has made
// would be taken for the rest of one that was interrupted.
func (r *recovery) free(dir string) error {
	if !exists(filepath.Join(dir, logDirectory)) {
		return nil // it is away
	}
	release, err := openable(dir)
	if err != nil {
		return errors.Join(err, r.tellRunning(dir))
	}
	return release()
}

// sameCluster refuses stores of different clusters: which one has more says nothing there.
func sameCluster(all []*surveyed) error {
	var one *surveyed
	for _, s := range all {
		if s.Trouble != "" || s.survivor.Identity.Cluster == [16]byte{} {
			continue
		}
		if one == nil {
			one = s
		}
		a, b := one.survivor.Identity.Cluster, s.survivor.Identity.Cluster
		switch {
		case seat.Succeeds(a, b):
			return fmt.Errorf("%s is of a cluster that a person gave up, and %s of the one that took its place: leave the first out", s.Directory, one.Directory)
		case seat.Succeeds(b, a):
			return fmt.Errorf("%s is of a cluster that a person gave up, and %s of the one that took its place: leave the first out", one.Directory, s.Directory)
		case a != b:
			return fmt.Errorf("%s and %s are of different clusters: name the stores of one", one.Directory, s.Directory)
		}
	}
	return nil
}

// survey looks at one store, and keeps nodes from using it until it is released.
func (r *recovery) survey(dir string) (*surveyed, func() error, error) {
	release, err := openable(dir)
	if err != nil {
		return nil, nil, errors.Join(err, r.tellRunning(dir))
	}
	s := &surveyed{Directory: dir}
	if s.survivor, err = replica.Survey(vfs.Default, dir); err != nil {
		s.Trouble = err.Error()
		return s, release, nil
	}
	s.Node = s.survivor.Identity.Seat
	path := filepath.Join(dir, logDirectory)
	log, err := wal.Verify(vfs.Default, path)
	switch lost := replica.LostLog(vfs.Default, dir); {
	case errors.Is(err, wal.ErrCorrupt):
		s.Damage, s.broken = err.Error(), path
	case err != nil:
		s.Trouble = err.Error()
	case s.survivor.Identity.Cluster == [16]byte{} && lost != "":
		s.Damage, s.broken = "its node found the log damaged", lost
	}
	s.Entry, s.Term = uint64(log.Last), log.Term
	return s, release, nil
}

// tellRunning prints what the node that uses a store knows of the others, whose stores may
// be better.
func (r *recovery) tellRunning(dir string) error {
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
