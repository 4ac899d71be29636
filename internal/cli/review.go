package cli

import (
	"maps"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
)

// A review sends the request of a command that takes messages away; see broker.Review.
type review struct {
	*sockets
	dryRun, force bool
}

// reviewOf adds --dry-run to a command, and --force if the request can be forced.
func reviewOf(c *cobra.Command, forcible bool) *review {
	r := &review{sockets: socketsOf(c)}
	c.Flags().BoolVar(&r.dryRun, "dry-run", false, "check the request and count its messages, but change nothing")
	if forcible {
		c.Flags().BoolVar(&r.force, "force", false, "also change an internal queue, and destroy messages that the bin cannot keep")
	}
	return r
}

// run sends the request and then calls report, or prints the request's preview.
func (r *review) run(c *cobra.Command, method string, path []string, query url.Values, in, out any, report func() error) error {
	all := url.Values{}
	if maps.Copy(all, query); r.force {
		all.Set("force", "true")
	}
	if !r.dryRun {
		if err := r.api(c.Context(), method, path, all, in, out); err != nil {
			return err
		}
		return report()
	}
	var p api.Preview
	if err := r.api(c.Context(), method, append([]string{"preview"}, path...), all, in, &p); err != nil {
		return err
	}
	return failIfSkipped(printResult(c, "dry run: %s", p), p.Expected.Busy+p.Expected.Left)
}
