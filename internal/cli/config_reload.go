package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

func configDiffCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "diff",
		Short: "Show what a reload would change, and which changes need a restart",
		Long: `Compares the running configuration of a node with its configuration files. The node
reads the files with the flags and variables that it was started with. Secrets are not shown.

After the edited settings, it shows the settings and routes that change for each destination.
A policyEntry inherits nothing, so a new entry can also change settings that it does not name.

The exit status is 1 if a reload would be refused, because a file is invalid, a change needs a
restart, or a lower limit or changed route would drop pending messages.`,
		Args: cobra.NoArgs,
	}
	s := socketsOf(c)
	all := c.Flags().Bool("all", false, "compare every node of the cluster with its own files")
	c.RunE = func(c *cobra.Command, _ []string) error {
		nodes, err := s.targets(c.Context(), *all)
		if err != nil {
			return err
		}
		diffs, err := configDiffs(c.Context(), nodes, http.MethodGet, "diff", false)
		if printErr := presentConfigDiffs(c, diffs, false); err != nil || printErr != nil {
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
a node from its own files. No client is disconnected. --all reloads every node of the cluster.

A node applies all changes or none. If a file is invalid or a change needs a restart, the
running configuration remains in effect, and the exit status is 1. With --all or several selected
nodes, the command checks all of them before it reloads the first, and refuses if one is missing.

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
	force := c.Flags().Bool("force", false, "reload even if the changes drop pending messages")
	all := c.Flags().Bool("all", false, "reload every node of the cluster")
	c.RunE = func(c *cobra.Command, _ []string) error {
		nodes, err := s.targets(c.Context(), *all)
		if err != nil {
			return err
		}
		if len(nodes) > 1 {
			if err := checkReload(c.Context(), nodes, *force); err != nil {
				return fmt.Errorf("no node was reloaded: %w", err)
			}
		}
		diffs, err := configDiffs(c.Context(), nodes, http.MethodPost, "reload", *force)
		if err != nil && len(diffs) > 0 {
			err = fmt.Errorf("only %d of %d nodes were reloaded, so fix the cause and repeat the command: %w", len(diffs), len(nodes), err)
		}
		return errors.Join(err, presentConfigDiffs(c, diffs, true))
	}
	return c
}

// checkReload returns the reason of each node that would refuse a reload.
func checkReload(ctx context.Context, nodes []target, force bool) error {
	diffs, err := configDiffs(ctx, nodes, http.MethodGet, "diff", false)
	for _, d := range diffs {
		if needsRestart(d) {
			err = errors.Join(err, fmt.Errorf("a change of %s needs a restart: see quorate config diff and quorate cluster restart", d.Node))
		} else if dropsMessages(d) && !force {
			err = errors.Join(err, fmt.Errorf("%s: %w", d.Node, errDrops))
		}
	}
	return err
}

func needsRestart(d console.ConfigDiff) bool { return d.Restart }

func dropsMessages(d console.ConfigDiff) bool { return len(d.Drops) > 0 }

var errDrops = errors.New("lower limits or changed routes would drop pending messages: 'quorate config diff' lists them, and --force drops them")

// configDiffs sends a request below /configuration to each node, whatever its role. It returns the responses, and the
// errors of the other nodes.
func configDiffs(ctx context.Context, nodes []target, method, route string, force bool) (diffs []console.ConfigDiff, err error) {
	for _, node := range nodes {
		var d console.ConfigDiff
		switch failure := node.ask(ctx, method, "/configuration/"+route, force, &d); {
		case failure == nil:
			diffs = append(diffs, d)
		case len(nodes) == 1:
			return nil, failure
		default:
			err = errors.Join(err, node.blame(failure))
		}
	}
	return diffs, err
}

// effectNotes holds the remark that is printed after a change with the given effect.
var effectNotes = map[config.Effect]string{
	config.NewConsumers:    "applies to new consumers",
	config.NewDestinations: "applies to new destinations",
	config.Restart:         "needs a restart",
}

func presentConfigDiffs(c *cobra.Command, diffs []console.ConfigDiff, applied bool) error {
	if len(diffs) == 0 {
		return nil
	}
	return present(c, diffs, func(out io.Writer) error { return printConfigDiffs(out, diffs, applied) })
}

func changeLine(paint painter, c console.ConfigChange) string {
	line, note := printable(c.String()), effectNotes[config.Effect(c.Effect)]
	if note == "" {
		return line
	}
	if c.Reason != "" {
		note += ": " + printable(c.Reason)
	}
	return line + " " + paint.colour(yellow, "["+note+"]")
}

func printConfigDiffs(out io.Writer, diffs []console.ConfigDiff, applied bool) error {
	paint := paintFor(out)
	for _, d := range diffs {
		for _, c := range d.Changes {
			fmt.Fprintln(out, changeLine(paint, c))
		}
		for _, g := range d.Destinations {
			fmt.Fprintf(out, "for %s:\n", someNames(g.Names))
			for _, c := range g.Changes {
				fmt.Fprintln(out, "  "+changeLine(paint, c))
			}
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
