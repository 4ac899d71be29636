package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

func configDiffCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "diff",
		Short: "Show what a reload would change, and which changes need a restart",
		Long: `Compares the running configuration of the local node with its configuration files. The node
reads the files with the flags and variables that it was started with. Secrets are not shown.

The exit status is 1 if a reload would be refused, because a file is invalid, a change needs a
restart, or a lower limit or changed route would drop pending messages.`,
		Args: cobra.NoArgs,
	}
	s := socketsOf(c)
	asJSON := c.Flags().Bool("json", false, "print the changes of each node as JSON")
	c.RunE = func(c *cobra.Command, _ []string) error {
		diffs, err := s.configDiffs(c.Context(), http.MethodGet, "diff")
		if printErr := printConfigDiffs(c.OutOrStdout(), diffs, *asJSON, false); err != nil || printErr != nil {
			return errors.Join(err, printErr)
		}
		if slices.ContainsFunc(diffs, needsRestart) || slices.ContainsFunc(diffs, dropsMessages) {
			return exit(1)
		}
		return nil
	}
	return c
}

func configReloadCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "reload",
		Short: "Apply the changed configuration files to a running node",
		Long: `Reloads the destination policies, virtual destinations, network connectors and log level of
the local node. No client is disconnected. Run the command on every node of a cluster.

A node applies all changes or none. If a file is invalid or a change needs a restart, the
running configuration remains in effect, and the exit status is 1. With several --data flags,
the command checks all nodes before it reloads the first.

A reload is refused if a lower limit would drop pending messages, or if a narrower bridge could
drop those of an earlier broker. --force accepts that loss.

Prefetch limits and alwaysRetroactive apply to new consumers. Redelivery settings apply at a
message's next failure, and its earlier failures count.

A message takes the route that is in effect at its commit, or when its schedule is due. Pending
messages stay in their queues. A reload is refused if changed virtual topics would give a
connected consumer other queues. That can affect names such as Consumer.A.VirtualTopic.>.`,
		Args: cobra.NoArgs,
	}
	s := socketsOf(c)
	asJSON := c.Flags().Bool("json", false, "print the applied changes of each node as JSON")
	force := c.Flags().Bool("force", false, "reload even if the changes drop pending messages")
	c.RunE = func(c *cobra.Command, _ []string) error {
		clients, err := s.clients()
		if err != nil {
			return err
		}
		if len(clients) > 1 {
			diffs, err := s.configDiffs(c.Context(), http.MethodGet, "diff")
			if i := slices.IndexFunc(diffs, needsRestart); err == nil && i >= 0 {
				err = fmt.Errorf("a change of %s needs a restart: see quorate config diff", diffs[i].Node)
			}
			if err == nil && !*force && slices.ContainsFunc(diffs, dropsMessages) {
				err = errDrops
			}
			if err != nil {
				return fmt.Errorf("no node was reloaded: %w", err)
			}
		}
		diffs, err := s.configDiffs(c.Context(), http.MethodPost, fmt.Sprint("reload?force=", *force))
		return errors.Join(err, printConfigDiffs(c.OutOrStdout(), diffs, *asJSON, true))
	}
	return c
}

func needsRestart(d console.ConfigDiff) bool { return d.Restart }

func dropsMessages(d console.ConfigDiff) bool { return len(d.Drops) > 0 }

var errDrops = errors.New("lower limits or changed routes would drop pending messages: 'quorate config diff' lists them, and --force drops them")

// configDiffs sends a request below /configuration to each selected node, whatever its role. It stops at
// the first error, and also returns the earlier responses.
func (s *sockets) configDiffs(ctx context.Context, method, route string) ([]console.ConfigDiff, error) {
	clients, err := s.clients()
	if err != nil {
		return nil, err
	}
	var diffs []console.ConfigDiff
	for _, client := range clients {
		var d console.ConfigDiff
		if err := client.Ask(ctx, method, "/api/v1/configuration/"+route, nil, &d); err != nil {
			if len(clients) > 1 && !strings.HasPrefix(err.Error(), client.String()) {
				err = fmt.Errorf("%s: %w", client, err)
			}
			return diffs, err
		}
		diffs = append(diffs, d)
	}
	return diffs, nil
}

// effectNotes holds the remark that is printed after a change with the given effect.
var effectNotes = map[config.Effect]string{
	config.NewConsumers:    "applies to new consumers",
	config.NewDestinations: "applies to new destinations",
	config.Restart:         "needs a restart",
}

func printConfigDiffs(out io.Writer, diffs []console.ConfigDiff, asJSON, applied bool) error {
	if asJSON && len(diffs) > 0 {
		return printJSON(out, diffs)
	}
	paint := paintFor(out)
	for _, d := range diffs {
		for _, c := range d.Changes {
			line := printable(c.String())
			if note := effectNotes[config.Effect(c.Effect)]; note != "" {
				if c.Reason != "" {
					note += ": " + printable(c.Reason)
				}
				line += " " + paint.colour(yellow, "["+note+"]")
			}
			fmt.Fprintln(out, line)
		}
		for _, w := range d.Warnings {
			fmt.Fprintln(out, paint.colour(yellow, printable(w)))
		}
		for _, line := range d.Drops {
			fmt.Fprintln(out, paint.colour(red, printable(line)))
		}
		summary := "a reload can apply all changes"
		switch {
		case len(d.Changes) == 0:
			summary = "no changes"
		case d.Restart:
			summary = paint.colour(red, "a reload would be refused, because a change needs a restart")
		case applied:
			summary = "reloaded"
		case dropsMessages(d):
			summary = paint.colour(red, "a reload needs --force, because it drops pending messages")
		}
		if _, err := fmt.Fprintf(out, "%s: %s\n", printable(d.Node), summary); err != nil {
			return err
		}
	}
	return nil
}
