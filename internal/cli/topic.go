package cli

import (
	"io"
	"strconv"

	"github.com/spf13/cobra"
)

func topicCommand() *cobra.Command {
	c := &cobra.Command{Use: "topic", Short: "List, inspect, create or delete topics"}
	c.AddCommand(topicListCommand(), showCommand("topic"), producersCommand("topic"), createCommand("topic"),
		deleteCommand("topic", "Delete a topic", "Deletes a topic that has no subscriptions. Its retained message goes to the bin."))
	completeNames(c, "topics")
	return c
}

func topicListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list [TEXT]", Short: "List topics; TEXT filters by name, and * matches any text", Args: cobra.MaximumNArgs(1)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		return l.show(c, func() (any, func(io.Writer) error, error) {
			all, err := listAll(c.Context(), l.sockets, "topics", args, destinationName)
			return all, func(out io.Writer) error {
				var rows [][]string
				for _, d := range all {
					rows = append(rows, []string{d.Name, strconv.Itoa(d.Consumers), strconv.Itoa(d.Producers), count(d.Enqueued), count(d.Dequeued), unusualCounts(d.Balance)})
				}
				return printWithCounts(out, []string{"TOPIC", "CONSUMERS", "PRODUCERS", "ENQUEUED", "DEQUEUED"}, rows)
			}, err
		})
	}
	return c
}
