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
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/node"
)

func configCheckCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "check FILE",
		Short: "Show the problems of an activemq.xml, and what a node would do with it",
		Long: `Reads FILE as a node would. It first shows the settings that are refused, have a warning or are
ignored, with their line numbers and the reasons, and then a summary of the node.

--all also shows the settings that are honoured or mapped to a similar setting, each file in the
conf directory, and how the node divides its memory.

The exit status is 1 if anything is refused. A node cannot start with such a file. It is also 1
if FILE lacks logins or permissions that the cluster of the running node requires. With --strict,
it is also 1 if a setting is ignored, as a misspelt one is, or has a warning.`,
		Args: cobra.ExactArgs(1),
	}
	define := c.Flags().StringArrayP("define", "D", nil, "set ${name} in the file with `name=value`; may be repeated")
	all := c.Flags().Bool("all", false, "also show the settings without a problem, the files and the use of memory")
	strict := c.Flags().Bool("strict", false, "also exit with status 1 if a setting is ignored or has a warning")
	c.Flags().BoolP("quiet", "q", false, "show only the problems and the summary, which is the default")
	c.Flags().Lookup("quiet").Hidden = true
	c.RunE = func(c *cobra.Command, args []string) error {
		check, err := checkConfig(&settings{file: args[0], define: *define, set: c.Flags()})
		if err != nil {
			return err
		}
		if err := present(c, check, func(out io.Writer) error { return check.print(out, *all) }); err != nil {
			return err
		}
		return check.failure(c.Context(), *strict)
	}
	return c
}

// checkLabels lists the labels of findings, from the most to the least serious.
var checkLabels = []struct {
	name, colour string
	problem      bool
}{{"refused", red, true}, {"warning", yellow, true}, {"ignored", yellow, true}, {"mapped", cyan, false}, {"honoured", green, false}}

// A configCheck is the result of `config check`.
type configCheck struct {
	File     string              `json:"file"`
	Valid    bool                `json:"valid"`    // a node can start with the file
	Counts   map[string]int      `json:"counts"`   // of the findings, by verdict
	Findings []api.ConfigFinding `json:"findings"` // the most serious first
	Files    []api.ConfigFile    `json:"files"`
	Notes    []string            `json:"notes,omitempty"`
	Summary  []string            `json:"summary,omitempty"`
	Memory   []string            `json:"memory,omitempty"`

	cfg    *config.Config // nil unless Valid
	report *config.Report
}

func checkConfig(s *settings) (*configCheck, error) {
	cfg, report, err := s.load(nil)
	if _, refused := errors.AsType[*config.RefusedError](err); err != nil && !refused {
		return nil, err
	}
	if err == nil {
		if _, err = node.Messaging(cfg); err != nil { // the loader has checked what it can place in the file
			report.Findings = append(report.Findings, config.Finding{What: "<broker>", Verdict: config.Refused, Reason: err.Error()})
		}
	}
	c := &configCheck{File: report.File, Valid: err == nil, Counts: map[string]int{}, Findings: []api.ConfigFinding{}, Files: []api.ConfigFile{}, report: report}
	for _, label := range checkLabels {
		findings := report.Labelled(label.name)
		c.Counts[label.name] = len(findings)
		for _, f := range findings {
			c.Findings = append(c.Findings, api.FindingOf(report, f))
		}
	}
	for _, f := range report.ConfFiles() {
		c.Files = append(c.Files, api.ConfigFile(f))
	}
	if c.Valid {
		c.cfg, c.Memory = cfg, cfg.MemoryTable()
		c.Notes = slices.Concat(consoleLoginNotes(cfg), virtualTopicNotes(cfg), accessNotes(cfg))
		c.Summary = append(cfg.Summary(), "broker.memory is "+config.FormatBytes(cfg.MemoryLimit>>20<<20), cfg.Store.Guarantee())
		if admission := cfg.Store.Admission(); admission != "" {
			c.Summary = append(c.Summary, admission)
		}
	}
	return c, nil
}

// failure returns the error that the check ends with, or nil.
func (c *configCheck) failure(ctx context.Context, strict bool) error {
	if !c.Valid {
		return printedError{cannotStart, 1}
	}
	if err := checkRequired(ctx, c.cfg); err != nil {
		return err
	}
	if n := len(c.report.Warnings()); strict && n > 0 {
		return fmt.Errorf("--strict: %d settings are ignored or have warnings", n)
	}
	return nil
}

const cannotStart = "a node cannot start with this configuration"

func (c *configCheck) print(out io.Writer, all bool) error {
	paint := paintFor(out)
	var lines []string
	for _, label := range checkLabels {
		if !label.problem && !all {
			continue
		}
		for _, f := range c.report.Labelled(label.name) {
			lines = append(lines, paint.colour(label.colour, c.report.Text(f)))
		}
	}
	for _, note := range c.Notes {
		lines = append(lines, paint.colour(yellow, note))
	}
	lines = append(append(lines, c.fileLines(all)...), c.totals(all))
	if all {
		lines = append(lines, c.Memory...)
	}
	if lines = append(lines, c.Summary...); !c.Valid {
		lines = append(lines, paint.colour(red, cannotStart))
	}
	_, err := fmt.Fprintln(out, strings.Join(lines, "\n"))
	return err
}

// fileLines describes each file of the conf directory if all is true, and otherwise names those that are not read.
func (c *configCheck) fileLines(all bool) (lines []string) {
	var unread []string
	for _, f := range c.Files {
		line := "file " + f.Name + ": read"
		if !f.Read {
			line, unread = "file "+f.Name+": not read: "+f.Reason, append(unread, f.Name)
		}
		lines = append(lines, line)
	}
	if all {
		return lines
	}
	if len(unread) == 0 {
		return nil
	}
	return []string{"files that are not read: " + someNames(unread)}
}

func (c *configCheck) totals(all bool) string {
	n, warnings := c.Counts, "warnings"
	if n["warning"] == 1 {
		warnings = "warning"
	}
	text := fmt.Sprintf("%d refused, %d %s, %d ignored, %d mapped, %d honoured", n["refused"], n["warning"], warnings, n["ignored"], n["mapped"], n["honoured"])
	if !all {
		text += "; --all shows everything"
	}
	return text
}

// someNames lists the first names, and counts the others.
func someNames(names []string) string {
	const most = 10
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", printable(strings.Join(names[:most], ", ")), len(names)-most)
	}
	return printable(strings.Join(names, ", "))
}
