package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

func clusterDrainCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "drain [NODE]",
		Short: "Move the clients of a node to the other nodes",
		Long: `Drains NODE, or the local node if NODE is omitted. The node must run with clients="all".
Write NODE as 'quorate cluster status' shows it. The command works on any machine of the cluster.

The node fails /readyz, waits for the load balancers, and closes its client ports. If it is the
master, it transfers leadership. It then disconnects its clients gradually. The node remains
a member of the cluster, and accepts no clients until --undo or a restart.

Each client gets up to two seconds to acknowledge its messages. Open transactions are rolled
back. Only ActiveMQ's client with failover keeps its temporary destinations and non-durable
subscriptions. A drained node can still become master.

If the drain discards messages, the command prints their number and fails. The node is drained
all the same. The command also fails after a failover or an unrelated transfer,
whose loss it cannot count.`,
		Args: cobra.MaximumNArgs(1),
	}
	s := socketsOf(c)
	undo := c.Flags().Bool("undo", false, "let the node accept clients again")
	var timeout time.Duration
	periodVar(c.Flags(), &timeout, "timeout", 2*time.Minute, "how long to wait for the result; the drain continues after this time")
	c.RunE = func(c *cobra.Command, args []string) error {
		clients, err := s.clients()
		if err != nil {
			return err
		}
		if len(args) == 0 && clients[0].IsRemote() {
			return usagef("name the node to drain, because a URL can lead to any node")
		} else if len(args) == 0 && len(clients) > 1 {
			return usagef("several nodes are selected with --data: name the node to drain")
		}
		ctx, cancel := context.WithTimeout(c.Context(), timeout)
		defer cancel()
		answers, responders, err := queryStatus(ctx, clients)
		if len(answers) == 0 {
			return err
		}
		member := append(args, answers[0].Node)[0]
		if *undo {
			if err := undoDrain(ctx, responders[0], member); err != nil {
				return err
			}
			return presentChange(c, change{Node: member, undoing: undoWith(c, "cluster drain", []string{member})}, "%s accepts clients", member)
		}
		i := max(slices.IndexFunc(answers, func(st console.Status) bool { return st.Node == member }), 0)
		before := ownStatus(ctx, responders[i], member, answers[i])
		before.Term, before.Master = answers[i].Term, answers[i].Master // a stalled member answers only after its failover
		result := &drainResult{change: change{Node: member}}
		text, err := result.drain(ctx, responders[i], &before)
		if result.Drained {
			result.undoing = undoWith(c, "cluster drain --undo", []string{member})
			setResult(ctx, result)
		}
		printDrainWarnings(ctx, c.OutOrStdout(), responders[i], member, err == nil)
		if err != nil {
			return err
		}
		return presentChange(c, result, "%s", text)
	}
	return c
}

// ownStatus returns the status that a member itself reports, because no other has its transfers and warnings. It
// returns known if that is the member's, or if node cannot forward the request.
func ownStatus(ctx context.Context, node *console.Client, member string, known console.Status) console.Status {
	var st console.Status
	if known.Node == member || node.Ask(ctx, http.MethodGet, "/api/v1/cluster?on="+url.QueryEscape(member), nil, &st) != nil || st.Node != member {
		return known
	}
	return st
}

// A drainResult is the result of "cluster drain".
type drainResult struct {
	change
	Drained   bool  `json:"drained"`
	Discarded int64 `json:"discarded"` // messages; after an error, there may be more
}

// drain drains the member r.Node, and fails if that discards messages. before is the status before the request.
func (r *drainResult) drain(ctx context.Context, node *console.Client, before *console.Status) (text string, err error) {
	member := r.Node
	if err := node.Ask(ctx, http.MethodPost, "/api/v1/cluster/drain", api.Drain{Node: member}, nil); err != nil {
		return "", err
	}
	st, err := awaitEdge(ctx, node, member, console.EdgeDrained)
	if err != nil {
		return "", err
	}
	if before.Node == member {
		st = ownStatus(ctx, node, member, st)
	}
	lost, h := int64(drainLoss(&st, member)), st.LastTransfer
	transferred := st.Node == member && h != nil && (before.LastTransfer == nil || !h.At.Equal(before.LastTransfer.At))
	r.Drained, r.Discarded = true, lost
	switch {
	case transferred && h.Discarded >= max(lost, 1): // the transfer accounts for the whole loss
		r.Discarded = h.Discarded
		return "", fmt.Errorf("%s is drained, but its transfer of leadership has discarded %d messages: %s", member, h.Discarded, h.Reason)
	case transferred && lost == 0 && h.Unconfirmed != "":
		return "", fmt.Errorf("%s is drained, but only the log of the next master shows whether it has kept the messages: %s", member, h.Unconfirmed)
	case masterChanged(before, &st, before.Master == member && (transferred || st.Node != member)):
		return "", fmt.Errorf("%s is drained, but the master has failed or changed meanwhile, so the number of discarded messages is unknown (at least %d): "+
			"a failover discards non-persistent messages, and those in temporary queues and non-durable subscriptions", member, lost)
	case lost == 0 && st.Master == member:
		return member + " is drained: it has no clients, and its client ports are closed. It is still the master, so run quorate cluster transfer before you stop it", nil
	case lost == 0:
		return member + " is drained: it has no clients, and its client ports are closed", nil
	case drainLoss(before, member) > 0:
		return fmt.Sprintf("%s is drained already: the earlier drain has discarded %s", member, plural(int(lost), "message")), nil
	}
	return "", fmt.Errorf("%s is drained, but the drain has discarded %s: see the log of that node", member, plural(int(lost), "message"))
}

// printDrainWarnings prints the warnings about a drain, which only the status of the member itself has. If the member is
// known to be drained, a missing status is a warning too.
func printDrainWarnings(ctx context.Context, out io.Writer, node *console.Client, member string, drained bool) {
	st := ownStatus(ctx, node, member, console.Status{})
	if drained && st.Node != member {
		fmt.Fprintf(out, "warning: only %s knows whether it has disconnected clients that were still sending: run quorate cluster status there\n", printable(member))
		return
	}
	for code, note := range st.AllNotes() {
		if code == console.NoteDrain {
			fmt.Fprintln(out, "warning:", printable(strings.TrimPrefix(note, console.DrainNotePrefix)))
		}
	}
}

// masterChanged reports whether a master's term has ended during a drain, apart from the drain's own transfer.
// Only the master can count the discarded messages.
func masterChanged(before, after *console.Status, ownTransfer bool) bool {
	if ownTransfer { // a node may not know the successor yet
		return after.Term > before.Term+1 || after.Master == "" && slices.ContainsFunc(after.Members, console.Member.Missing)
	}
	return after.Term != before.Term || after.Master != before.Master
}

func drainLoss(st *console.Status, member string) uint64 {
	for _, m := range st.Members {
		if m.MemberName == member {
			return m.DrainDiscarded
		}
	}
	return 0
}

func undoDrain(ctx context.Context, node *console.Client, member string) error {
	if err := node.Ask(ctx, http.MethodDelete, "/api/v1/cluster/drain?node="+url.QueryEscape(member), nil, nil); err != nil {
		return err
	}
	_, err := awaitEdge(ctx, node, member, console.EdgeAccepting)
	return err
}

// awaitEdge polls a node until it shows the wanted state for a member.
func awaitEdge(ctx context.Context, node *console.Client, member string, want console.EdgeState) (console.Status, error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	state := "unknown"
	for {
		st, err := node.Status(ctx)
		if err != nil && ctx.Err() == nil {
			return st, err
		}
		if i := slices.IndexFunc(st.Members, func(m console.Member) bool { return m.MemberName == member }); i >= 0 {
			switch m := st.Members[i]; {
			case m.Edge == want:
				return st, nil
			case !m.Up:
				return st, errors.New(member + " is down or unreachable")
			default:
				state = clientsCell(m)
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return st, fmt.Errorf("%s has received the request, but is not %s yet (clients: %s): see quorate cluster status", member, want, state)
		}
	}
}

// hasEdges reports whether any member runs with clients="all".
func hasEdges(st console.Status) bool {
	return slices.ContainsFunc(st.Members, func(m console.Member) bool { return m.Edge != "" })
}

// clientsCell describes the client connections of a member.
func clientsCell(m console.Member) string {
	switch {
	case m.Edge == console.EdgeAccepting || m.Edge == "" && m.Role == console.Master:
		return strconv.Itoa(m.Connections)
	case m.Edge == console.EdgeDraining:
		return strconv.Itoa(m.Connections) + ", draining"
	case m.Edge == "":
		return "-"
	}
	return string(m.Edge)
}
