package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/test/torture/internal/trial"
)

// The ledger has one line for each tested cluster, with tab-separated columns:
//
//	when  revision  driver  nodes  seed  seconds  confirmed  faults  violations
//
// The revision is the last commit that changed the product. A trailing "+" marks uncommitted
// changes. The driver has the suffix ",clients=all" if every node accepted clients.
const (
	ledgerFile      = "test/torture/ledger.tsv"       // tracked by Git
	localLedgerFile = "test/torture/ledger.local.tsv" // ignored by Git
)

// productPaths is the Git pathspec of the product's sources.
var productPaths = []string{".", ":!internal/testkit", ":!test", ":!docs", ":!scripts", ":!tools", ":!*.md", ":!Makefile", ":!*_test.go", ":!*/testdata/*", ":!.*"}

// A record is a line of the ledger.
type record struct {
	when       time.Time
	revision   string
	driver     string
	nodes      int
	seed       uint64
	took       time.Duration
	confirmed  int
	faults     int
	violations int
}

func (r record) String() string {
	return fmt.Sprintf("%s\t%s\t%s\t%d\t%d\t%.0f\t%d\t%d\t%d",
		r.when.UTC().Format(time.RFC3339), r.revision, r.driver, r.nodes, r.seed, r.took.Seconds(), r.confirmed, r.faults, r.violations)
}

func parseRecord(line string) (r record, err error) {
	var when string
	var seconds float64
	if n, err := fmt.Sscan(line, &when, &r.revision, &r.driver, &r.nodes, &r.seed, &seconds, &r.confirmed, &r.faults, &r.violations); err != nil {
		return r, fmt.Errorf("column %d: %w", n+1, err)
	}
	r.took = time.Duration(seconds * float64(time.Second))
	r.when, err = time.Parse(time.RFC3339, when)
	return r, err
}

// appendToLedger adds the trials to the ledger.
func appendToLedger(path, revision string, trials []trial.Options, states []trial.State) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	for i, o := range trials {
		if s := states[i]; s.Skipped == "" {
			r := record{time.Now(), revision, o.Mode(), o.Nodes, o.Seed, s.Suffered, s.Confirmed, count(s.Faults), len(s.Violations)}
			_, werr := fmt.Fprintln(f, r)
			err = errors.Join(err, werr)
		}
	}
	return errors.Join(err, f.Close())
}

// revision returns the revision of the product in the work tree.
func revision(root string) (string, error) {
	git := func(args ...string) (string, error) {
		out, err := exec.Command("git", append([]string{"-C", root}, args...)...).Output()
		if err != nil {
			return "", fmt.Errorf("git %s: %w", args[0], err)
		}
		return strings.TrimSpace(string(out)), nil
	}
	rev, err := git(append([]string{"log", "-1", "--format=%h", "--"}, productPaths...)...)
	if err != nil {
		return "", err
	}
	changed, err := git(append([]string{"status", "--porcelain", "--"}, productPaths...)...)
	if changed != "" {
		rev += "+"
	}
	return rev, err
}

// summary prints the hours by revision and driver, the latest revision first.
func summary(out io.Writer) error {
	root, err := proc.Root()
	if err != nil {
		return err
	}
	var data []byte
	for _, name := range []string{ledgerFile, localLedgerFile} {
		b, err := os.ReadFile(filepath.Join(root, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		data = append(data, b...)
	}
	if len(data) == 0 {
		return errors.New("the ledger is empty: run make torture first")
	}
	sums, err := sum(string(data))
	if err != nil {
		return fmt.Errorf("%s followed by %s: %w", ledgerFile, localLedgerFile, err)
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "revision\tdriver\truns\thours\tconfirmed\tfaults\tviolations")
	for _, s := range sums {
		fmt.Fprintf(w, "%s\t%s\t%d\t%.2f\t%d\t%d\t%d\n", s.revision, s.driver, s.nodes, s.took.Hours(), s.confirmed, s.faults, s.violations)
	}
	return w.Flush()
}

// sum adds up the lines of a ledger by revision and driver. In the result, the field nodes holds
// the number of runs.
func sum(ledger string) ([]record, error) {
	var sums []record
	for i, line := range strings.Split(strings.TrimSpace(ledger), "\n") {
		r, err := parseRecord(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		at := slices.IndexFunc(sums, func(s record) bool { return s.revision == r.revision && s.driver == r.driver })
		if at < 0 {
			at = len(sums)
			sums = append(sums, record{revision: r.revision, driver: r.driver})
		}
		s := &sums[at]
		s.when, s.nodes, s.took = r.when, s.nodes+1, s.took+r.took
		s.confirmed, s.faults, s.violations = s.confirmed+r.confirmed, s.faults+r.faults, s.violations+r.violations
	}
	slices.SortStableFunc(sums, func(a, b record) int { return b.when.Compare(a.when) })
	return sums, nil
}
