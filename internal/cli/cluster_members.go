package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console"
)

func clusterApproveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "approve KEY",
		Short: "Allow a new node to join the cluster",
		Long: `The members of a cluster know each other by their keys. A node with an unknown key gets no data
and no vote until you run this command on a member. KEY is the fingerprint that
'quorate cluster status' shows on the new node. Take it from there, because any host can ask
the members to join.

You need the command for a node on a new disk, for a spare node, and for each node that you add.
You do not need it if the nodes have a securityToken or certificates, or if a node has only had
its store directory moved away.`,
		Args: cobra.ExactArgs(1),
	}
	s := localSocketsOf(c)
	withdraw := c.Flags().Bool("withdraw", false, "withdraw the approval of a node that has not become a member")
	c.RunE = func(c *cobra.Command, args []string) error {
		st, node, err := s.preferMaster(c.Context())
		if err != nil {
			return err
		}
		do, opposite := "approve", "cluster approve --withdraw"
		if *withdraw {
			do, opposite = "disapprove", "cluster approve"
		}
		return changeMembers(c, st, node, map[string]string{"do": do, "node": args[0]}, undoWith(c, opposite, args))
	}
	return c
}

func clusterReplaceCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "replace NODE",
		Short: "Remove a node whose store is permanently lost, so that it can be replaced",
		Long: `Removes NODE from the members of the cluster. Write NODE as 'quorate cluster status' shows it.
Do this only if the node's store is permanently lost.

A node that returns under the same name with an empty store does not need this command,
because the master sends it a snapshot; see also 'quorate cluster approve'. Use the command
in two other cases:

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
		if strings.EqualFold(m.MemberName, args[0]) {
			return confirmation{"The store of " + m.MemberName + " will no longer be part of the cluster. Continue only if that store is permanently lost.",
				"Remove the member", m.MemberName}, nil
		}
		names = append(names, m.MemberName)
	}
	return confirmation{}, fmt.Errorf("no member is named %q; the members are: %s", args[0], cmp.Or(strings.Join(names, ", "), "none"))
}

func confirmInit(st console.Status, _ []string) (confirmation, error) {
	return confirmation{"Messages that are stored only on other nodes will be left out.", "Initialize the cluster from the node", st.Node}, nil
}

// membershipCommand completes c as a command that asks for confirmation and then sends a membership
// request to a local node. It prefers the master.
func membershipCommand(c *cobra.Command, prompt func(console.Status, []string) (confirmation, error), request func(args []string) map[string]string) *cobra.Command {
	s := localSocketsOf(c)
	var yes bool
	addYesFlag(c, &yes)
	c.RunE = func(c *cobra.Command, args []string) error {
		st, node, err := s.preferMaster(c.Context())
		if err != nil {
			return err
		}
		if !yes {
			q, err := prompt(st, args)
			if err == nil {
				err = q.ask(c.Context(), c.InOrStdin(), c.OutOrStdout())
			}
			if err != nil {
				return err
			}
		}
		return changeMembers(c, st, node, request(args), permanent)
	}
	return c
}

// preferMaster returns the status and the client of one selected node, which is the master if possible.
func (s *sockets) preferMaster(ctx context.Context) (console.Status, *console.Client, error) {
	clients, err := s.clients()
	if err != nil {
		return console.Status{}, nil, err
	}
	answers, responders, err := queryStatus(ctx, clients)
	if len(answers) == 0 {
		return console.Status{}, nil, err
	}
	i := max(slices.IndexFunc(answers, func(s console.Status) bool { return s.Role == console.Master }), 0)
	return answers[i], responders[i], nil
}

// changeMembers sends a membership request to a node with the status st, and prints the answer.
func changeMembers(c *cobra.Command, st console.Status, node *console.Client, request map[string]string, undo undoing) error {
	path := "/members"
	if request["do"] != "init" && st.Role == console.Slave {
		path += "?on=master"
	}
	var answer struct{ Done string }
	if err := node.Ask(c.Context(), http.MethodPost, path, request, &answer); err != nil {
		return err
	}
	result := struct {
		change
		Note string `json:"note"`
	}{change{Node: cmp.Or(request["node"], st.Node), undoing: undo}, answer.Done}
	return presentChange(c, result, "%s", answer.Done)
}
