package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/console/api"
)

func binCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "bin", Short: "Bring back what was purged, removed or deleted",
		Long: `What an operator purges, removes or deletes waits in the bin: for 24 hours, unless
binTime says otherwise, and for less where its disk is wanted. What applications
have consumed is not there.`,
	}
	c.AddCommand(binListCommand(), binRestoreCommand(), binDeleteCommand())
	return c
}

func binListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list [TEXT]", Short: "List what can be brought back, the latest first; TEXT is a part of a name", Args: cobra.MaximumNArgs(1)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		return l.show(c, func() (any, func(io.Writer) error, error) {
			all, err := listAll[api.Discard](c, l.sockets, "bin", args)
			return all, func(out io.Writer) error {
				var rows [][]string
				for _, d := range all {
					from := d.Destination
					if d.Subscription != "" {
						from += fmt.Sprintf(" (%s of %s)", d.Subscription, d.Client)
					}
					rows = append(rows, []string{d.ID, from, d.How, d.At.Local().Format(time.DateTime), cmp.Or(d.User, "-"), count(d.Messages), size(int64(d.Bytes)), time.Until(d.Until).Round(time.Minute).String()})
				}
				return printTable(out, []string{"ID", "FROM", "WHAT", "WHEN", "BY", "MESSAGES", "SIZE", "KEPT FOR"}, rows, nil)
			}, err
		})
	}
	return c
}

func binRestoreCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "restore ID", Short: "Bring messages back to where they were", Args: cobra.ExactArgs(1),
		Long: `Brings back what 'bin list' shows under ID. The messages come behind those that are
in the queue by now; a queue that was deleted is made anew. What is interrupted can be
repeated: no message comes twice.`,
	}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		var done api.Change
		if err := s.api(c.Context(), http.MethodPost, []string{"bin", args[0], "restore"}, nil, nil, &done); err != nil {
			return err
		}
		text := fmt.Sprintf("%d messages are back", done.Done)
		if done.Busy > 0 {
			text += fmt.Sprintf("; %d are with consumers, or held by a transaction, and stay in the bin until that ends", done.Busy)
		}
		return failIfSkipped(printResult(c, "%s", text), int(done.Busy))
	}
	return c
}

func binDeleteCommand() *cobra.Command {
	c := &cobra.Command{Use: "delete ID", Short: "Delete for good what is in the bin", Args: cobra.ExactArgs(1)}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := s.api(c.Context(), http.MethodDelete, []string{"bin", args[0]}, nil, nil, nil); err != nil {
			return err
		}
		return printResult(c, "%s is deleted for good", args[0])
	}
	return c
}
