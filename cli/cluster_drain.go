package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/api"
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
subscriptions. A drained node can still become master.`,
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
		if len(args) == 0 && len(clients) > 1 {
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
			err = undoDrain(ctx, responders[0], member)
		} else {
			i := max(slices.IndexFunc(answers, func(st console.Status) bool { return st.Node == member }), 0) // only the member reports its transfer
			err = drainNode(ctx, responders[i], member, answers[i].LastTransfer)
		}
		switch {
		case err != nil:
			return err
		case *undo:
			return printResult(c, "%s accepts clients", member)
		}
		return printResult(c, "%s is drained: it has no clients, and its client ports are closed", member)
	}
	return c
}

// drainNode drains a member. earlier is the last transfer that node has reported before.
func drainNode(ctx context.Context, node *console.Client, member string, earlier *console.Handover) error {
	if err := node.Ask(ctx, http.MethodPost, "/api/v1/cluster/drain", api.Drain{Node: member}, nil); err != nil {
		return err
	}
	if err := awaitEdge(ctx, node, member, console.EdgeDrained); err != nil {
		return err
	}
	st, err := node.Status(ctx)
	if h := st.LastTransfer; err == nil && st.Node == member && h != nil && h.Discarded > 0 && (earlier == nil || !h.At.Equal(earlier.At)) {
		return fmt.Errorf("%s is drained, but its transfer of leadership has discarded %d messages: %s", member, h.Discarded, h.Reason)
	}
	return err
}

func undoDrain(ctx context.Context, node *console.Client, member string) error {
	if err := node.Ask(ctx, http.MethodDelete, "/api/v1/cluster/drain?node="+url.QueryEscape(member), nil, nil); err != nil {
		return err
	}
	return awaitEdge(ctx, node, member, console.EdgeAccepting)
}

// awaitEdge polls a node until it shows the wanted state for a member.
func awaitEdge(ctx context.Context, node *console.Client, member string, want console.EdgeState) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	state := "unknown"
	for {
		st, err := node.Status(ctx)
		if err != nil && ctx.Err() == nil {
			return err
		}
		if i := slices.IndexFunc(st.Members, func(m console.Member) bool { return m.Seat == member }); i >= 0 {
			switch m := st.Members[i]; {
			case m.Edge == want:
				return nil
			case !m.Up:
				return errors.New(member + " is down or unreachable")
			default:
				state = clientsCell(m)
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%s has received the request, but is not %s yet (clients: %s): see quorate cluster status", member, want, state)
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
