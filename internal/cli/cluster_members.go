package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console"
)

func clusterReplaceCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "replace NODE",
		Short: "Remove a node whose store is permanently lost, so that it can be replaced",
		Long: `Removes NODE from the members of the cluster. Write NODE as 'quorate cluster status' shows it.
Do this only if the node's store is permanently lost.

A node that returns under the same name with an empty store does not need this command,
because the master sends it a snapshot. Use the command in two other cases:

  - A machine with a different name replaces the node.
  - A two-node cluster has lost one disk, and has no master because it needs both nodes.
    Run the command on the surviving node, which has every confirmed message. That node
    serves alone until the lost node returns with an empty store. If the lost disk is
    found again, its store is rejected.`,
		Args: cobra.ExactArgs(1),
	}
	return membershipCommand(c, confirmReplace, func(args []string) map[string]string {
		return map[string]string{"do": "replace", "node": args[0]}
	})
}

func clusterInitCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "init",
		Short: "Bootstrap a cluster without waiting for all of its nodes",
		Long: `A cluster with a static list of peers bootstraps when all its nodes are running. This command
makes the local node bootstrap the cluster as soon as a majority is running.

The command also resolves two other situations:

  - A node that ran alone is waiting for the other nodes to start with empty stores.
    The cluster then continues with the messages of this node.
  - A restored or recovered node has detected another such node that is serving.
    This node then serves as soon as the other node is stopped.

Run the command on one node only. Never use it to replace a cluster whose messages you still
need: messages that are stored only on a missing node will not be part of the new cluster.`,
		Args: cobra.NoArgs,
	}
	return membershipCommand(c, confirmInit, func([]string) map[string]string {
		return map[string]string{"do": "init"}
	})
}

func confirmReplace(st console.Status, args []string) (confirmation, error) {
	var names []string
	for _, m := range st.Members {
		if strings.EqualFold(m.Seat, args[0]) {
			return confirmation{"The store of " + m.Seat + " will no longer be part of the cluster. Continue only if that store is permanently lost.",
				"Remove the member", m.Seat}, nil
		}
		names = append(names, m.Seat)
	}
	return confirmation{}, fmt.Errorf("no member is named %q; the members are: %s", args[0], cmp.Or(strings.Join(names, ", "), "none"))
}

func confirmInit(st console.Status, _ []string) (confirmation, error) {
	return confirmation{"Messages that are stored only on other nodes will be left out.", "Initialize the cluster from the node", st.Node}, nil
}

// membershipCommand completes c as a command that asks for confirmation and then sends a membership
// request to a local node. It prefers the master.
func membershipCommand(c *cobra.Command, prompt func(console.Status, []string) (confirmation, error), request func(args []string) map[string]string) *cobra.Command {
	s := socketsOf(c)
	var yes bool
	addYesFlag(c, &yes)
	c.RunE = func(c *cobra.Command, args []string) error {
		clients, err := s.clients()
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(c.Context(), 30*time.Second)
		defer cancel()
		answers, responders, err := queryStatus(ctx, clients)
		if len(answers) == 0 {
			return err
		}
		to := max(slices.IndexFunc(answers, func(s console.Status) bool { return s.Role == console.Master }), 0)
		if !yes {
			q, err := prompt(answers[to], args)
			if err == nil {
				err = q.ask(c.Context(), c.InOrStdin(), c.OutOrStdout())
			}
			if err != nil {
				return err
			}
		}
		path, body := "/members", request(args)
		if body["do"] == "replace" && answers[to].Role == console.Slave {
			path += "?on=master"
		}
		var answer struct{ Done string }
		if err := responders[to].Ask(c.Context(), http.MethodPost, path, body, &answer); err != nil {
			return err
		}
		fmt.Fprintln(c.OutOrStdout(), answer.Done)
		return nil
	}
	return c
}
