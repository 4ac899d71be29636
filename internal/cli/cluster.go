package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

func clusterCommand() *cobra.Command {
	c := &cobra.Command{Use: "cluster", Short: "Show the state of a cluster, transfer leadership, restart the nodes, or recover from lost nodes"}
	c.AddCommand(clusterStatusCommand(), clusterVerifyCommand(), clusterTransferCommand(), clusterDrainCommand(), clusterRestartCommand(), clusterRecoverCommand(), clusterApproveCommand(), clusterReplaceCommand(), clusterInitCommand(), clusterLiftCommand(), withoutJSON(podCommand(), "it runs in the foreground and has only a log"))
	return c
}

func clusterStatusCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the master, and the log position and state of each node",
		Long: `Shows the cluster as the selected nodes see it. A slave asks the master for the lag and the bridges.

The exit status is 1 if no node responds or there is no master. With --complete, it is also 1
if a configured node is not a member, is missing, is catching up, or is not eligible for
election. In those cases one more failure could interrupt service. Unrepaired damage,
replicas that differed at the last verification, nodes of a second cluster, and a bridge that
is blocked or refused count too. A bridge whose remote broker is unreachable does not.

On a standby site, the exit status is 1 if the primary site does not respond. With --complete,
it is 0 only if the primary site confirms, while the command runs, that the standby site has
every log entry.`,
		Args: cobra.NoArgs,
	}
	s := socketsOf(c)
	complete := c.Flags().Bool("complete", false, "also exit with status 1 if a node is missing, is catching up, or is not eligible for election")
	c.RunE = func(c *cobra.Command, _ []string) error {
		clients, err := s.clients()
		if err != nil {
			return err
		}
		answers, responders, err := queryStatus(c.Context(), clients)
		if len(answers) == 0 {
			return err
		}
		var reasons []string
		if err != nil {
			fmt.Fprintf(c.ErrOrStderr(), "quorate: %v\n", err)
			reasons = append(reasons, "a node did not respond")
		}
		for i := range answers {
			answers[i] = confirmedSite(c.Context(), responders[i], answers[i])
			reasons = append(reasons, incompleteReasons(answers[i])...)
		}
		informed, err := withMaster(c.Context(), answers, responders)
		if err != nil {
			reasons = append(reasons, err.Error())
		}
		reasons = append(reasons, incompleteReasons(bestInformed(informed))...)
		reasons = append(reasons, bridgeFaults(bestInformed(informed).Bridges)...)
		err = present(c, answers, func(out io.Writer) error { return printCluster(out, informed) })
		err = cmp.Or(err, clusterExitStatus(bestInformed(answers), *complete))
		if *complete && len(reasons) > 0 {
			slices.Sort(reasons)
			fmt.Fprintf(c.ErrOrStderr(), "quorate: the cluster is not complete: %s\n", printable(strings.Join(slices.Compact(reasons), "; ")))
			return cmp.Or(err, error(exit(1)))
		}
		return err
	}
	return c
}

// withMaster completes the status of a slave with the master's values. Only the master knows whether
// another slave is catching up. If the master does not answer at once, the result is answers and an error.
func withMaster(ctx context.Context, answers []console.Status, responders []*console.Client) ([]console.Status, error) {
	st := bestInformed(answers)
	if st.Role != console.Slave || !forwards(st) {
		return answers, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(2*time.Second))
	defer cancel()
	slave := responders[slices.IndexFunc(answers, func(a console.Status) bool { return a.Node == st.Node })]
	var master console.Status
	if slave.Ask(ctx, http.MethodGet, "/api/v1/cluster?on=master", nil, &master) != nil || master.Node != st.Master {
		return answers, fmt.Errorf("the master %s has not reported whether a node is catching up", st.Master)
	}
	st.Role, st.Bridges, st.Members = console.Master, master.Bridges, slices.Clone(st.Members) // the role shows the lag
	for i, m := range st.Members {
		if j := slices.IndexFunc(master.Members, func(o console.Member) bool { return o.MemberName == m.MemberName }); j >= 0 {
			st.Members[i].Position, st.Members[i].Lag, st.Members[i].Late = master.Members[j].Position, master.Members[j].Lag, master.Members[j].Late
			st.Members[i].Learning = m.Learning || master.Members[j].Learning
		}
	}
	for code, note := range master.AllNotes() {
		if !slices.Contains(st.Notes, note) {
			st.AddNote(code, "on the master: "+note)
		}
	}
	return []console.Status{st}, nil
}

// printReports prints the version of each member, and its client addresses if they are open.
func printReports(out io.Writer, st console.Status) error {
	if !slices.ContainsFunc(st.Members, func(m console.Member) bool { return m.Version != "" }) {
		return nil // no member is reachable
	}
	var rows [][]string
	for _, m := range st.Members {
		urls := "closed"
		if m.Edge == console.EdgeAccepting || m.Edge == console.EdgeDraining || m.Edge == "" && m.MemberName == st.Master {
			urls = cmp.Or(m.ClientURLs, "unknown")
		}
		if m.Up {
			rows = append(rows, []string{m.MemberName, cmp.Or(m.Version, "unknown"), urls})
		}
	}
	fmt.Fprintln(out)
	return printTable(out, []string{"NODE", "VERSION", "CLIENT ADDRESSES"}, rows, nil)
}

// printCluster prints the state of the cluster, using the status that bestInformed selects.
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
	for _, m := range st.Members {
		if m.Preferred {
			fmt.Fprintf(out, "preferred master %s\n", m.MemberName)
		}
	}
	fmt.Fprintf(out, "%s\n", st.Guarantee)
	fmt.Fprint(out, requiredLine(st.Requires))
	printIntegrity(out, &st)
	if h := st.Store.History; h != nil {
		fmt.Fprintf(out, "the history of %s reaches back to %s and takes %s of %s\n", st.Node, h.Since.Local().Format(time.DateTime), size(h.Bytes), size(h.LimitBytes))
	}
	if encrypted(st) {
		fmt.Fprintf(out, "the replication connections of %s are encrypted\n", st.Node)
	}
	fmt.Fprintln(out)
	head := []string{"NODE", "ROLE", "POSITION", "LAG", "STATE"}
	if hasEdges(st) {
		head = slices.Insert(head, len(head)-1, "CLIENTS")
	}
	var rows [][]string
	var missing []string
	for _, m := range st.Members {
		row := memberRow(m, st)
		if hasEdges(st) {
			row = slices.Insert(row, len(row)-1, clientsCell(m))
		}
		rows = append(rows, row)
		if !m.Up && !m.Vacant {
			missing = append(missing, m.MemberName)
		}
	}
	err := printTable(out, head, rows, func(row, column int, cell string) string {
		switch {
		case column == 1 && cell == string(console.Master):
			return paint.colour(green, cell)
		case head[column] == "STATE" && strings.HasPrefix(cell, "missing"):
			return paint.colour(red, cell)
		case head[column] == "STATE" && cell != "up":
			return paint.colour(yellow, cell)
		}
		return cell
	})
	if err != nil {
		return err
	}
	if err := printReports(out, st); err != nil {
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

// encrypted reports whether a node has replication connections and all of them use TLS.
func encrypted(st console.Status) bool {
	links := slices.DeleteFunc(slices.Clone(st.Members), func(m console.Member) bool { return !m.Up || m.MemberName == st.Node })
	return len(links) > 0 && !slices.ContainsFunc(links, func(m console.Member) bool { return !m.Encrypted })
}

// bestInformed returns the status with the highest term. Within that term it prefers the master's
// status.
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

// neverSeen is a threshold in milliseconds for console.Member.SilentFor. A greater value means that
// the member has never been in contact.
const neverSeen = int64(10000 * time.Hour / time.Millisecond)

func memberRow(m console.Member, st console.Status) []string {
	role := string(m.Role)
	if m.MemberName == st.Master {
		role = string(console.Master)
	}
	state := "up"
	switch {
	case m.Vacant:
		role, state = "", "vacant: no node has joined as this member"
	case !m.Up && m.SilentFor > 0 && m.SilentFor < neverSeen:
		state = fmt.Sprintf("missing for %v", (time.Duration(m.SilentFor) * time.Millisecond).Round(time.Second))
	case !m.Up:
		state = "missing"
	case m.Diverged:
		role, state = "", "diverged"
	case m.Obstacle != "":
		state = "cannot catch up: " + m.Obstacle
	case m.Damaged:
		state = "has damaged data"
	case m.Learning:
		state = "catching up"
	case m.Unfit != "":
		state = "not eligible for election: " + m.Unfit
	}
	lag := "-"
	if st.Role == console.Master && m.Up && !m.Diverged {
		lag = strconv.FormatUint(m.Lag, 10)
	}
	position := "-"
	if m.Position > 0 {
		position = strconv.FormatUint(m.Position, 10)
	}
	name := m.MemberName
	if m.MemberName == st.Node {
		name += " *"
	}
	return []string{name, role, position, lag, state}
}

func clusterTransferCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "transfer [NODE]",
		Short: "Transfer leadership to another node",
		Long: `Transfers leadership to NODE, or to the best slave if NODE is omitted. Write NODE as
'quorate cluster status' shows it.

The master stops delivering, waits up to two seconds for acknowledgements, and disconnects its
clients, which have to reconnect. It passes the non-persistent messages on, up to
usage.handoverLimit. It also passes on the temporary destinations and non-durable
subscriptions of OpenWire clients with failover. The command prints how many messages were
passed on, and how many were discarded.

With clients="all", connections and their open transactions stay open instead.

The transfer is refused while it would discard a backlog, unless --force is given.
Statistics and the messages kept for retroactive subscribers are not passed on.

A running purge, removal, move or retry fails. Repeat it at the next master.`,
		Args: cobra.MaximumNArgs(1),
	}
	s := socketsOf(c)
	var timeout time.Duration
	periodVar(c.Flags(), &timeout, "timeout", 30*time.Second, "how long to wait until the other node is master")
	force := c.Flags().Bool("force", false, "discard the messages that cannot be passed on")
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
		result, err := requestTransfer(ctx, clients, to, *force)
		if err != nil {
			return err
		}
		result.undoing = undoWith(c, "cluster transfer", []string{result.From})
		return present(c, result, func(out io.Writer) error {
			result.print(out)
			_, err := io.WriteString(out, result.note())
			return err
		})
	}
	return c
}

func transfer(ctx context.Context, out io.Writer, clients []*console.Client, to string, force bool) error {
	result, err := requestTransfer(ctx, clients, to, force)
	if err == nil {
		result.print(out)
	}
	return err
}

func requestTransfer(ctx context.Context, clients []*console.Client, to string, force bool) (result transferResult, err error) {
	client, st, err := reachMaster(ctx, clients)
	if err != nil {
		return result, fmt.Errorf("cannot transfer leadership: %w", err)
	}
	began := time.Now()
	var after console.Status
	if force {
		err = client.Ask(ctx, "POST", "/api/v1/cluster/transfer?force=true", api.Target{To: to}, &after)
	} else {
		after, err = client.Transfer(ctx, to)
	}
	if err != nil {
		return result, fmt.Errorf("transfer leadership%s: %w", labelled(" from ", st.Master), err)
	}
	next, err := nextMaster(ctx, client, after, after.Node)
	return transferResult{From: after.Node, To: next, Millis: time.Since(began).Milliseconds(), Handover: after.LastTransfer}, err
}

// nextMaster polls the old master until it reports a new master, and returns the new master's name.
// st, the response to the transfer request, names no new master if another election has begun.
func nextMaster(ctx context.Context, c *console.Client, st console.Status, old string) (string, error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for st.Master == "" || st.Master == old {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return "", fmt.Errorf("%s accepted the leadership transfer, but no other node is master yet: see quorate cluster status", old)
		}
		if next, err := c.Status(ctx); err == nil {
			st = next
		}
	}
	return st.Master, nil
}
