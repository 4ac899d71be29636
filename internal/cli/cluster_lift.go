package cli

import (
	"context"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/security/protection"
)

func clusterLiftCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "lift [logins|permissions]",
		Short: "Let nodes without logins or permissions serve clients",
		Long: `A cluster remembers that its nodes have logins, and that they have permissions. A node that
lacks them replicates, but serves no clients. This command lifts one requirement, or both.
Run it before you remove a plugin or allow anonymous access.

The command works on any running node, even if no node serves clients. It needs a quorum.
The requirement returns with --undo, or when all nodes have the setting again after its removal.`,
		Args:      cobra.MaximumNArgs(1),
		ValidArgs: []string{string(protection.Logins), string(protection.Permissions)},
	}
	s := socketsOf(c)
	undo := c.Flags().Bool("undo", false, "require the logins or permissions again")
	var yes bool
	addYesFlag(c, &yes)
	c.RunE = func(c *cobra.Command, args []string) error {
		method, path, kinds := http.MethodPost, "/api/v1/cluster/lift", protection.All()
		if len(args) > 0 {
			if !kinds.Has(protection.Kind(args[0])) {
				return usagef("unknown requirement %q: use logins or permissions", args[0])
			}
			path, kinds = path+"?only="+args[0], protection.Parse(args[0])
		}
		clients, err := s.clients()
		if err != nil {
			return err
		}
		answers, responders, err := queryStatus(c.Context(), clients)
		if len(answers) == 0 {
			return err
		}
		if *undo {
			method = http.MethodDelete
		} else if !yes {
			q := confirmation{fmt.Sprintf("A node without %s will serve clients, who can then reach all messages.", kinds), "Lift the requirement of the broker", answers[0].Broker}
			if err := q.ask(c.Context(), c.InOrStdin(), c.OutOrStdout()); err != nil {
				return err
			}
		}
		var st console.Status
		if err := responders[0].Ask(c.Context(), method, path, nil, &st); err != nil {
			return err
		}
		result := struct {
			Requires protection.Set `json:"requires"`
			undoing
		}{Requires: append(protection.Set{}, st.Requires...)}
		if lifted := answers[0].Requires.Without(st.Requires); len(lifted) > 0 {
			result.undoing = undoWith(c, "cluster lift --undo", onlyOne(lifted))
		} else if required := st.Requires.Without(answers[0].Requires); len(required) > 0 {
			result.undoing = undoWith(c, "cluster lift", onlyOne(required))
		}
		return presentChange(c, result, "the cluster %s", st.Requires.Requirement())
	}
	return c
}

// onlyOne returns the arguments of "cluster lift" that select s.
func onlyOne(s protection.Set) []string {
	if len(s) > 1 {
		return nil
	}
	return []string{string(s[0])}
}

// requiredLine returns a line about a cluster that requires s, or "" if the cluster requires nothing.
func requiredLine(s protection.Set) string {
	if len(s) == 0 {
		return ""
	}
	return "the cluster " + s.Requirement() + "\n"
}

// checkRequired returns an error if the running node of cfg reports that its cluster requires protections that cfg
// lacks. A stopped node may have the requirements only in its log, which takes too long to replay.
func checkRequired(ctx context.Context, cfg *config.Config) error {
	answers, _, _ := queryStatus(ctx, []*console.Client{console.NewClient(cfg.AdminSocket)}) // an error leaves no answer
	if len(answers) == 0 {
		return nil
	}
	lacking := answers[0].Requires.Without(cfg.Access.Protections())
	if len(lacking) == 0 {
		return nil
	}
	return fmt.Errorf("the running node would serve no clients with this configuration, because its cluster requires %s: %s", lacking, lacking.Remedy())
}
