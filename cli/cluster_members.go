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

	"github.com/quorate/quorate/console"
)

func clusterReplaceCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "replace NODE",
		Short: "Give up the place of a node whose disk is lost",
		Long: `Gives up the place of a node, as cluster status names it, whose store is lost for good.
A node that comes back to its own place without a store needs no command: the master
feeds it. This one is for two other cases:

  - Another machine, with another name, is to take the place. Run it on the master.
  - A cluster of two lost one disk. It has no master, since both are needed. Run it on the
    machine of the other node: that has all that was confirmed, and goes on alone until the
    lost one is back, empty. If the lost disk turns up again, its store is refused.`,
		Args: cobra.ExactArgs(1),
	}
	return membershipCommand(c, confirmReplace, func(args []string) map[string]string {
		return map[string]string{"do": "replace", "node": args[0]}
	})
}

func clusterInitCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "init",
		Short: "Found a cluster without waiting for all of its nodes",
		Long: `Nodes that know each other by a list found their cluster when all are there. This command
has the node of this machine found it as soon as a majority is there.

On a node that ran alone, and now waits for the others to be there without stores of their
own, it decides that the cluster goes on with the messages of this node.

On a restored or recovered node that has seen another such node serve, it decides that this
node serves as soon as the other one is stopped.

Run it on one node only, and never to replace a cluster whose messages you want: if a node
that is missing has them, they stay behind.`,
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
			return confirmation{"The store of " + m.Seat + " will no longer count for the cluster. Continue only if that store is lost permanently.",
				"Give up the seat of", m.Seat}, nil
		}
		names = append(names, m.Seat)
	}
	return confirmation{}, fmt.Errorf("no node is called %q; the members are: %s", args[0], cmp.Or(strings.Join(names, ", "), "none"))
}

func confirmInit(st console.Status, _ []string) (confirmation, error) {
	return confirmation{"Messages that are stored only on other nodes will be left out.", "Initialize the cluster from the node", st.Node}, nil
}

// decides makes a command that asks a person and tells the node.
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
		var answer struct{ Done string }
		if err := responders[to].Ask(c.Context(), http.MethodPost, "/members", request(args), &answer); err != nil {
			return err
		}
		fmt.Fprintln(c.OutOrStdout(), answer.Done)
		return nil
	}
	return c
}
