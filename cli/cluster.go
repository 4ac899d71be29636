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

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
)

func clusterCommand() *cobra.Command {
	c := &cobra.Command{Use: "cluster", Short: "Look at a cluster, hand over its leadership, and bring it back after a loss"}
	c.AddCommand(clusterStatusCommand(), clusterTransferCommand(), clusterRecoverCommand(), clusterReplaceCommand(), clusterInitCommand(), podCommand())
	return c
}

// sockets are the management sockets that a command talks to.
type sockets struct {
	file string
	data []string
}

func socketsOf(c *cobra.Command) *sockets {
	s := &sockets{}
	c.Flags().StringVarP(&s.file, "config", "c", "", "activemq.xml of the node to ask")
	c.Flags().StringArrayVar(&s.data, "data", nil, "data directory of the node to ask; may be repeated for several nodes of this machine")
	return s
}

// clients gives a client for each node to ask.
func (s *sockets) clients() ([]*console.Client, error) {
	if len(s.data) == 0 {
		cfg, err := s.configuration()
		if err != nil {
			return nil, err
		}
		return []*console.Client{console.NewClient(cfg.AdminSocket)}, nil
	}
	var all []*console.Client
	for _, dir := range s.data {
		abs, err := filepath.Abs(dir)
		if err != nil {
			return nil, err
		}
		all = append(all, console.NewClient(filepath.Join(abs, "quorate.sock")))
	}
	return all, nil
}

// configuration is that of the node to ask.
func (s *sockets) configuration() (*config.Config, error) {
	src, err := s.sources()
	if err != nil {
		return nil, err
	}
	return config.Locate(src)
}

// sources are those of the configuration of one node.
func (s *sockets) sources() (config.Sources, error) {
	src := config.Sources{File: s.file, Environ: os.Environ()}
	if len(s.data) > 1 {
		return src, usageError{errors.New("--data is for one node here")}
	}
	for _, dir := range s.data {
		src.Environ = append(slices.DeleteFunc(src.Environ, func(v string) bool { return strings.HasPrefix(v, "QUORATE_DATA=") }), "QUORATE_DATA="+dir)
	}
	if src.File == "" {
		src.File = os.Getenv(config.FileVariable)
	}
	_, err := applyInstallation(&src)
	return src, err
}

// ask gives the status of each node that answers, and the errors of those that
// do not.
func queryStatus(ctx context.Context, clients []*console.Client) (answers []console.Status, responders []*console.Client, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var errs []error
	for _, c := range clients {
		st, err := c.Status(ctx)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		answers, responders = append(answers, st), append(responders, c)
	}
	return answers, responders, errors.Join(errs...)
}

func clusterStatusCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Tell who is master, how far each node is, and who is missing",
		Long: `Asks the node of this machine what it knows of its cluster. Only the master knows
how far the slaves are. The exit code is 1 if no node answers, or none is master.
With --complete it is 1 also if a configured node is not a member, is missing, is being
caught up, or is unfit: one more fault could stop the service then.

On a second site the exit code is 1 if the first site does not answer. With --complete it
is 0 only if the first site confirms, while the command runs, that no entry is missing.`,
		Args: cobra.NoArgs,
	}
	s := socketsOf(c)
	asJSON := c.Flags().Bool("json", false, "print what each node says as JSON")
	complete := c.Flags().Bool("complete", false, "exit with 1 also if a node is missing, being caught up, or unfit")
	c.RunE = func(c *cobra.Command, _ []string) error {
		clients, err := s.clients()
		if err != nil {
			return err
		}
		answers, responders, err := queryStatus(c.Context(), clients)
		if err != nil {
			fmt.Fprintf(c.ErrOrStderr(), "quorate: %v\n", err)
		}
		if len(answers) == 0 {
			return exit(1)
		}
		var reasons []string
		if err != nil {
			reasons = append(reasons, "a node did not answer")
		}
		for i := range answers {
			answers[i] = confirmedSite(c.Context(), responders[i], answers[i])
			reasons = append(reasons, incompleteReasons(answers[i])...)
		}
		show := func() error { return printCluster(c.OutOrStdout(), answers) }
		if *asJSON {
			show = func() error { return printJSON(c.OutOrStdout(), answers) }
		}
		err = cmp.Or(show(), clusterExitStatus(bestInformed(answers), *complete))
		if *complete && len(reasons) > 0 {
			slices.Sort(reasons)
			fmt.Fprintf(c.ErrOrStderr(), "quorate: not complete: %s\n", printable(strings.Join(slices.Compact(reasons), "; ")))
			return cmp.Or(err, error(exit(1)))
		}
		return err
	}
	return c
}

// printCluster prints the cluster as the best informed of the nodes sees it.
func printCluster(out io.Writer, answers []console.Status) error {
	st := bestInformed(answers)
	paint := paintFor(out)
	master := st.Master
	if master == "" {
		master = paint.colour(red, "none known")
	}
	fmt.Fprintf(out, "broker %s   master %s   term %d   quorum %d of %d   election %s\n", st.Broker, master, st.Term, st.Quorum, st.Replicas, st.Election)
	if len(st.Clients) > 0 {
		fmt.Fprintf(out, "clients connect to %s\n", strings.Join(st.Clients, ", "))
	}
	fmt.Fprintf(out, "%s\n", st.Guarantee)
	if encrypted(st) {
		fmt.Fprintf(out, "the links of %s to other nodes are encrypted\n", st.Node)
	}
	fmt.Fprintln(out)
	var rows [][]string
	var missing []string
	for _, m := range st.Members {
		rows = append(rows, memberRow(m, st))
		if !m.Up && !m.Vacant {
			missing = append(missing, m.Seat)
		}
	}
	err := printTable(out, []string{"NODE", "ROLE", "POSITION", "LAG", "STATE"}, rows, func(row, column int, cell string) string {
		switch {
		case column == 1 && cell == string(console.Master):
			return paint.colour(green, cell)
		case column == 4 && strings.HasPrefix(cell, "missing"):
			return paint.colour(red, cell)
		case column == 4 && cell != "up":
			return paint.colour(yellow, cell)
		}
		return cell
	})
	if err != nil {
		return err
	}
	if err := printBridges(out, st.Bridges); err != nil {
		return err
	}
	if err := printSite(out, st.Site); err != nil {
		return err
	}
	if len(missing) > 0 {
		fmt.Fprintf(out, "\nmissing: %s\n", strings.Join(missing, ", "))
	}
	if st.Reason != "" {
		fmt.Fprintf(out, "\n%s: %s\n", st.Node, st.Reason)
	}
	for _, n := range st.Notes {
		fmt.Fprintf(out, "note: %s\n", n)
	}
	return nil
}

// encrypted reports whether a node has links, all over TLS.
func encrypted(st console.Status) bool {
	links := slices.DeleteFunc(slices.Clone(st.Members), func(m console.Member) bool { return !m.Up || m.Seat == st.Node })
	return len(links) > 0 && !slices.ContainsFunc(links, func(m console.Member) bool { return !m.Encrypted })
}

// bestInformed is the master, the one with the highest term if two think that
// they are; else whoever has the highest term.
func bestInformed(answers []console.Status) console.Status {
	return slices.MaxFunc(answers, func(a, b console.Status) int {
		if a.Term != b.Term {
			if a.Term < b.Term {
				return -1
			}
			return 1
		}
		rank := func(s console.Status) int {
			if s.Role == console.Master {
				return 1
			}
			return 0
		}
		return rank(a) - rank(b)
	})
}

// forever is how long a node is silent, in milliseconds, that was never heard.
const neverSeen = int64(10000 * time.Hour / time.Millisecond)

func memberRow(m console.Member, st console.Status) []string {
	role := string(m.Role)
	if m.Seat == st.Master {
		role = string(console.Master)
	}
	state := "up"
	switch {
	case m.Vacant:
		role, state = "", "vacant: nobody has taken this seat"
	case !m.Up && m.SilentFor > 0 && m.SilentFor < neverSeen:
		state = fmt.Sprintf("missing for %v", (time.Duration(m.SilentFor) * time.Millisecond).Round(time.Second))
	case !m.Up:
		state = "missing"
	case m.Learning:
		state = "catching up"
	case m.Unfit != "":
		state = "unfit: " + m.Unfit
	}
	lag := "-"
	if st.Role == console.Master && m.Up {
		lag = strconv.FormatUint(m.Lag, 10)
	}
	position := "-"
	if m.Position > 0 {
		position = strconv.FormatUint(m.Position, 10)
	}
	name := m.Seat
	if m.Seat == st.Node {
		name += " *"
	}
	return []string{name, role, position, lag, state}
}

func clusterTransferCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "transfer [NODE]",
		Short: "Hand the leadership to another node",
		Long: `Hands the leadership to the named node (as cluster status names it), or to the
best slave. Clients see a reconnect. The command is given to the master: run it
on the master's machine.`,
		Args: cobra.MaximumNArgs(1),
	}
	s := socketsOf(c)
	var timeout time.Duration
	periodVar(c.Flags(), &timeout, "timeout", 30*time.Second, "how long to wait until the other node leads")
	c.RunE = func(c *cobra.Command, args []string) error {
		to := ""
		if len(args) > 0 {
			to = args[0]
		}
		clients, err := s.clients()
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(c.Context(), timeout)
		defer cancel()
		return transfer(ctx, c.OutOrStdout(), clients, to)
	}
	return c
}

func transfer(ctx context.Context, out io.Writer, clients []*console.Client, to string) error {
	answers, responders, err := queryStatus(ctx, clients)
	if len(answers) == 0 {
		return err
	}
	i := slices.IndexFunc(answers, func(s console.Status) bool { return s.Role == console.Master })
	if i < 0 {
		master := answers[0].Master
		if master == "" {
			return errors.New("there is no master that could hand over")
		}
		return fmt.Errorf("%s is not the master: run this on the machine of %s", answers[0].Node, master)
	}
	began := time.Now()
	after, err := responders[i].Transfer(ctx, to)
	if err != nil {
		return fmt.Errorf("hand over from %s: %w", answers[i].Node, err)
	}
	next, err := nextMaster(ctx, responders[i], after, answers[i].Node)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s has handed over to %s in %v\n", answers[i].Node, next, time.Since(began).Round(time.Millisecond))
	return nil
}

// nextMaster waits until a node that handed over knows the next master. A node of
// an earlier version answers before it does.
func nextMaster(ctx context.Context, c *console.Client, st console.Status, old string) (string, error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for st.Master == "" || st.Master == old {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return "", fmt.Errorf("%s was told to hand over, and no other node is the master yet: see quorate cluster status", old)
		}
		if next, err := c.Status(ctx); err == nil {
			st = next
		}
	}
	return st.Master, nil
}
