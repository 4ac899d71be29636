package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// A finding is something that needs an operator's attention.
type finding struct {
	Check   string   `json:"check"`
	Nodes   []string `json:"nodes,omitempty"` // empty if it concerns the cluster
	Problem string   `json:"problem"`
	Remedy  string   `json:"remedy"`
}

// A checkup is the result of the doctor.
type checkup struct {
	Broker   string    `json:"broker"`
	Nodes    int       `json:"nodes"` // that were examined
	Well     bool      `json:"well"`
	Findings []finding `json:"findings"`
	Skipped  []string  `json:"skipped,omitempty"`
}

// unexamined is the check of a finding that says what the doctor could not examine. It cannot be skipped.
const unexamined = "unexamined"

func doctorCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "doctor",
		Short: "Check the running cluster against the production checklist",
		Long: `Examines every node of the running cluster, and prints what needs attention, with the remedy.
It changes nothing, and needs the role admin. These are the checks:

` + describeChecks() + `
The exit status is 0 if all is well, and 1 if something needs attention or no node responds.
It is 4 if nothing was found, but something could not be examined.`,
		Args: cobra.NoArgs,
	}
	s := socketsOf(c)
	skip := c.Flags().StringSlice("skip", nil, "leave out these `checks`, separated by commas, because you accept their risks")
	var backupAge time.Duration
	periodVar(c.Flags(), &backupAge, "backup-age", 26*time.Hour, "age from which the latest backup is too old")
	c.RunE = func(c *cobra.Command, _ []string) error {
		for _, name := range *skip {
			if !slices.ContainsFunc(checks, func(k check) bool { return k.name == name }) {
				return usagef("--skip: there is no check %q; see quorate doctor --help", name)
			}
		}
		clients, err := s.clients()
		if err != nil {
			return err
		}
		cluster, err := surveyCluster(c.Context(), clients)
		if err != nil {
			return err
		}
		cluster.maxBackupAge = backupAge
		result := cluster.examine(*skip)
		return cmp.Or(present(c, result, result.print), result.exitStatus())
	}
	return c
}

func describeChecks() string {
	var b strings.Builder
	for _, k := range checks {
		fmt.Fprintf(&b, "  %-14s%s\n", k.name, k.finds)
	}
	return b.String()
}

// examine runs the checks. It joins the equal findings of several nodes.
func (s *survey) examine(skip []string) checkup {
	result := checkup{Broker: s.view.Broker, Nodes: len(s.nodes), Findings: []finding{}, Skipped: skip}
	for _, k := range append(slices.Clip(checks), check{name: unexamined, run: checkExamined}) {
		if slices.Contains(skip, k.name) {
			continue
		}
		k.run(s, func(node, problem, remedy string) {
			i := slices.IndexFunc(result.Findings, func(f finding) bool { return f.Problem == problem && f.Remedy == remedy })
			if i < 0 {
				i, result.Findings = len(result.Findings), append(result.Findings, finding{Check: k.name, Problem: problem, Remedy: remedy})
			}
			if f := &result.Findings[i]; node != "" && !slices.Contains(f.Nodes, node) {
				f.Nodes = append(f.Nodes, node)
			}
		})
	}
	result.Well = len(result.Findings) == 0
	return result
}

func (r *checkup) exitStatus() error {
	switch {
	case r.Well:
		return nil
	case slices.ContainsFunc(r.Findings, func(f finding) bool { return f.Check != unexamined }):
		return exit(1)
	}
	return exitUnknown
}

func (r *checkup) print(out io.Writer) error {
	var b strings.Builder
	paint := paintFor(out)
	for _, f := range r.Findings {
		where := "the cluster"
		if len(f.Nodes) > 0 {
			where = strings.Join(f.Nodes, ", ")
		}
		fmt.Fprintf(&b, "%s %s\n", paint.colour(yellow, "["+f.Check+"]"), printable(where))
		for line := range strings.SplitSeq(f.Problem+"\n"+f.Remedy, "\n") {
			fmt.Fprintf(&b, "  %s\n", printable(line))
		}
		b.WriteByte('\n')
	}
	verdict := paint.colour(green, "all is well")
	if !r.Well {
		verdict = paint.colour(red, fmt.Sprint("findings: ", len(r.Findings)))
	}
	fmt.Fprintf(&b, "broker %s, nodes examined: %d, %s%s\n", printable(r.Broker), r.Nodes, verdict, labelled(", skipped: ", strings.Join(r.Skipped, ", ")))
	_, err := io.WriteString(out, b.String())
	return err
}
