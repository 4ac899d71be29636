package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/node"
)

func configCommand() *cobra.Command {
	c := &cobra.Command{Use: "config", Short: "Check, compare or reload the configuration, or print its reference"}
	c.AddCommand(configCheckCommand(), configDiffCommand(), configReloadCommand(), configReferenceCommand())
	return c
}

func configCheckCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "check FILE",
		Short: "Show how each element and attribute of an activemq.xml is handled",
		Long: `Shows for each element and attribute of FILE whether it is honoured, mapped to a similar
setting, ignored or refused, with its line number and the reason. The command also lists the
files in the conf directory, and shows whether each one is read.

The exit status is 1 if anything is refused. A node cannot start with such a file. It is also 1
if FILE lacks logins or permissions that the cluster of the running node requires. With --strict,
it is also 1 if a setting is ignored, as a misspelt one is, or has a warning.`,
		Args: cobra.ExactArgs(1),
	}
	c.Flags().StringArrayP("define", "D", nil, "set ${name} in the file with `name=value`; may be repeated")
	quiet := c.Flags().BoolP("quiet", "q", false, "omit the settings that are honoured")
	strict := c.Flags().Bool("strict", false, "also exit with status 1 if a setting is ignored or has a warning")
	c.RunE = func(c *cobra.Command, args []string) error {
		defs, err := c.Flags().GetStringArray("define")
		if err != nil {
			return err
		}
		s := settings{file: args[0], define: defs, set: c.Flags()}
		return configCheck(c.Context(), c.OutOrStdout(), &s, *quiet, *strict)
	}
	return c
}

func configCheck(ctx context.Context, out io.Writer, s *settings, quiet, strict bool) error {
	cfg, report, err := s.load(nil)
	_, refused := errors.AsType[*config.RefusedError](err)
	if err != nil && !refused {
		return err
	}
	paint := paintFor(out)
	for _, f := range report.Findings {
		if quiet && f.Verdict == config.Honoured && !f.Warning {
			continue
		}
		fmt.Fprintln(out, paint.colour(colourOf(f), report.Text(f)))
	}
	for _, f := range report.ConfFiles() {
		switch {
		case !f.Read:
			fmt.Fprintln(out, paint.colour(yellow, fmt.Sprintf("file %s: not read: %s", f.Name, f.Reason)))
		case !quiet:
			fmt.Fprintln(out, paint.colour(green, fmt.Sprintf("file %s: read", f.Name)))
		}
	}
	fmt.Fprintf(out, "%d honoured, %d mapped, %d ignored, %d refused\n", report.Count(config.Honoured),
		report.Count(config.Mapped), report.Count(config.Ignored), report.Count(config.Refused))
	if refused {
		fmt.Fprintln(out, paint.colour(red, "a node cannot start with this configuration"))
		return exit(1)
	}
	if _, err := node.Messaging(cfg); err != nil { // validates selectors
		fmt.Fprintln(out, paint.colour(red, err.Error()))
		fmt.Fprintln(out, paint.colour(red, "a node cannot start with this configuration"))
		return exit(1)
	}
	for _, note := range slices.Concat(consoleLoginNotes(cfg), virtualTopicNotes(cfg), accessNotes(cfg)) {
		fmt.Fprintln(out, paint.colour(yellow, note))
	}
	if !quiet {
		fmt.Fprintln(out, strings.Join(cfg.MemoryTable(), "\n"))
	}
	for _, line := range cfg.Summary() {
		fmt.Fprintln(out, line)
	}
	fmt.Fprintln(out, cfg.Store.Guarantee())
	if err := checkRequired(ctx, cfg); err != nil {
		return err
	}
	if n := len(report.Warnings()); strict && n > 0 {
		return fmt.Errorf("--strict: %d settings are ignored or have warnings", n)
	}
	return nil
}

func colourOf(f config.Finding) string {
	switch {
	case f.Verdict == config.Refused:
		return red
	case f.Verdict == config.Ignored || f.Warning:
		return yellow
	case f.Verdict == config.Mapped:
		return cyan
	}
	return green
}

func configReferenceCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "reference",
		Short: "Print the reference of all configuration keys as Markdown",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := io.WriteString(c.OutOrStdout(), config.Reference())
			return err
		},
	}
}
