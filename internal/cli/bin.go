package cli

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
)

func binCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "bin", Short: "Restore messages that were purged, removed or deleted",
		Long: `The bin is a recycle bin for messages that an operator purges, removes or deletes. It keeps
them for 24 hours, or for the time set in binTime. It drops them earlier if the disk space
is needed. Messages that applications have consumed are not kept in the bin.

A command is refused if the bin cannot keep its messages. With --force, it destroys them.`,
	}
	c.AddCommand(binListCommand(), binRestoreCommand(), binDeleteCommand())
	return c
}

func binListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list [TEXT]", Short: "List the entries of the bin, newest first; TEXT filters by name", Args: cobra.MaximumNArgs(1)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		return l.show(c, l.allPages("bin", args, discardID), binTable.print)
	}
	return c
}

func discardID(d api.Discard) string { return d.ID }

var binTable = table[api.Discard]{
	headings: []string{"ID", "DESTINATION", "OPERATION", "TIME", "USER", "MESSAGES", "SIZE", "EXPIRES IN"},
	row: func(d api.Discard) []string {
		return []string{d.ID, originOf(d), d.How, d.At.Local().Format(time.DateTime), cmp.Or(d.User, "-"), count(d.Messages), size(int64(d.Bytes)), time.Until(d.Until).Round(time.Minute).String()}
	},
}

// originOf names the queue, topic or subscription of a bin entry.
func originOf(d api.Discard) string {
	if d.Subscription != "" {
		return fmt.Sprintf("%s (%s of %s)", d.Destination, d.Subscription, d.Client)
	}
	return d.Destination
}

func binRestoreCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "restore ID", Short: "Restore the messages of a bin entry to their original destination", Args: cobra.ExactArgs(1),
		Long: `Restores the entry that 'quorate bin list' shows as ID. The messages are added after those
that are in the queue now. A deleted queue is created again. An interrupted restore can be
repeated and creates no duplicates. A restored scheduled message gets a new job id.`,
	}
	s := reviewOf(c, false)
	c.Flags().BoolVar(&s.force, "force", false, "also restore overdue scheduled messages, expired messages that the policy discards, or a queue whose MQTT session has changed or ended")
	c.RunE = func(c *cobra.Command, args []string) error {
		entries, _ := s.allPages("bin", nil, discardID)(c.Context()) // only for the description
		result, place := &change{ID: args[0]}, "their destination"
		if i := slices.IndexFunc(entries, func(d api.Discard) bool { return d.ID == args[0] }); i >= 0 {
			result.To, result.Client, result.Subscription, place = entries[i].Destination, entries[i].Client, entries[i].Subscription, originOf(entries[i])
		}
		return s.run(c, request{method: http.MethodPost, path: []string{"bin", args[0], "restore"}}, result, func() string {
			result.Permanent = !result.isEmpty()
			return fmt.Sprintf("restored %s to %s", result.messages(), place)
		})
	}
	return c
}

func binDeleteCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "delete ID", Short: "Permanently delete an entry of the bin", Args: cobra.ExactArgs(1),
		Long: `Destroys the entry that 'quorate bin list' shows as ID, and erases its messages in the history.
The command is refused while the entry is being filled or restored. If the entry has grown since
a listing, the first attempt fails and prints the new number of messages.`,
	}
	s := reviewOf(c, false)
	c.RunE = func(c *cobra.Command, args []string) error {
		result := &change{ID: args[0], undoing: permanent}
		return s.run(c, request{method: http.MethodDelete, path: []string{"bin", args[0]}}, result, func() string {
			return fmt.Sprintf("permanently deleted %s with %s", args[0], result.messages())
		})
	}
	return c
}
