package cli

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
)

func queueSelectorsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "selectors NAME",
		Short: "List the cached selectors of a virtual topic's queue",
		Long: `The queue receives the messages that match these selectors even while it has no
consumer. TRUE represents a consumer without a selector.`,
		Args: cobra.ExactArgs(1),
	}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf("queue", args[0])
		if err != nil {
			return err
		}
		return l.show(c, l.resource[[]string](nil, "queues", name, "selectors"), selectorTable.print)
	}
	return c
}

var selectorTable = table[string]{headings: []string{"SELECTOR"}, row: func(text string) []string { return []string{text} }}

func queueDropSelectorCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "drop-selector NAME [SELECTOR]",
		Short: "Delete one cached selector of a queue, or all of them",
		Long: `Write the selector exactly as 'quorate queue selectors' prints it. Pending messages
stay in the queue, and connected consumers continue to receive their messages.`,
		Args: cobra.RangeArgs(1, 2),
	}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := s.nameToChange(c.Context(), "queue", args[0])
		if err != nil {
			return err
		}
		query := url.Values{"selector": args[1:]}
		if len(args) > 1 && args[1] == "" {
			return usageError{errors.New("the selector is empty: omit it to delete all selectors")}
		}
		var result api.DeletedSelectors
		if err := s.api(c.Context(), http.MethodDelete, []string{"queues", name, "selectors"}, query, nil, &result); err != nil {
			return err
		}
		if len(args) > 1 && result.Deleted == 0 {
			return fmt.Errorf("queue %s has no cached selector %q", name, args[1])
		}
		deleted := change{Queue: name, Change: &api.Change{Done: result.Deleted}, undoing: undoing{Permanent: result.Deleted > 0}}
		return presentChange(c, deleted, "deleted %d cached selectors of %s", result.Deleted, name)
	}
	return c
}
