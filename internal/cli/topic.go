package cli

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
)

func topicCommand() *cobra.Command {
	c := &cobra.Command{Use: "topic", Short: "List, inspect, create or delete topics"}
	c.AddCommand(topicListCommand(), showCommand("topic"), producersCommand("topic"), createCommand("topic"),
		deleteCommand("topic", "Delete a topic", "Deletes a topic that has no subscriptions. Its retained message goes to the bin.\nWith --force, the command also erases the history of the subscriptions that it has had."))
	completeNames(c, "topics")
	return c
}

func topicListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list [TEXT]", Short: "List topics; TEXT filters by name, and * matches any text", Args: cobra.MaximumNArgs(1)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		return l.show(c, l.allPages("topics", args, destinationName), topicTable.print)
	}
	return c
}

var topicTable = table[api.Destination]{
	headings: []string{"TOPIC", "CONSUMERS", "PRODUCERS", "ENQUEUED", "DEQUEUED", "OTHER OUTCOMES"},
	row: func(d api.Destination) []string {
		return []string{d.Name, strconv.Itoa(d.Consumers), strconv.Itoa(d.Producers), count(d.Enqueued), count(d.Dequeued), unusualCounts(d.Balance)}
	},
	optional: map[string]func(api.Destination) bool{"OTHER OUTCOMES": func(d api.Destination) bool { return unusualCounts(d.Balance) != "" }},
}
