package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console"
)

func clusterVerifyCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "verify",
		Short: "Check the files of all nodes, and compare the replicas",
		Long: `Makes every node hash its queues and messages at the same log position, and read all its
files. The cluster keeps serving clients. Each node reads at most 64 MiB per second. The command
works on any machine of the cluster, and Ctrl-C cancels it.

The exit status is 0 only if every configured node took part, no file is damaged, and all hashes
are equal. Standby sites are not compared.`,
		Args: cobra.NoArgs,
	}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		clients, err := s.clients()
		if err != nil {
			return err
		}
		_, responders, err := queryStatus(c.Context(), clients)
		if len(responders) == 0 {
			return err
		}
		var v console.Verification
		if err := responders[0].Ask(c.Context(), http.MethodPost, "/api/v1/cluster/verify", nil, &v); err != nil {
			return err
		}
		err = present(c, v, func(out io.Writer) error { return printVerification(out, &v) })
		if v.Result != console.ReplicasEqual {
			return errors.New(v.String())
		}
		return err
	}
	return c
}

func printVerification(out io.Writer, v *console.Verification) error {
	var rows [][]string
	for _, n := range v.Nodes {
		rows = append(rows, []string{n.Node, fmt.Sprintf("%.16s", cmp.Or(n.Digest, "-")), cmp.Or(n.Problem, "intact")})
	}
	err := printTable(out, []string{"NODE", "DIGEST", "FILES"}, rows, nil)
	if err == nil && v.Result == console.ReplicasEqual {
		_, err = fmt.Fprintf(out, "\n%v\n", v)
	}
	return err
}

// printIntegrity prints the age and the result of the last scrub and the last verification.
func printIntegrity(out io.Writer, st *console.Status) {
	i := &st.Integrity
	if i.Since.IsZero() { // the node has not opened its store
		return
	}
	ago := func(t time.Time) string { return time.Since(t).Round(time.Second).String() + " ago, " }
	scrub, verification := "none yet", "none yet"
	switch {
	case len(i.ScrubDamaged) > 0:
		repair := " (repaired)"
		if st.Damage.Problem != "" {
			repair = " (not repaired yet)"
		}
		scrub = ago(i.Scrubbed) + "found damage in " + printable(strings.Join(i.ScrubDamaged, ", ")) + repair
	case !i.Scrubbed.IsZero():
		scrub = ago(i.Scrubbed) + "intact"
	}
	if v := i.Verification; v != nil {
		verification = ago(v.Time) + string(v.Result)
	}
	if v := i.Attempt; v != nil {
		verification += " (an attempt " + ago(v.Time) + string(v.Result) + ")"
	}
	fmt.Fprintf(out, "last scrub: %s   last verification: %s\n", scrub, verification)
}
