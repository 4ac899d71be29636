package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/api"
)

func queueCommand() *cobra.Command {
	c := &cobra.Command{Use: "queue", Short: "Look at queues and topics, purge, pause, delete, retry"}
	c.AddCommand(
		queueListCommand(),
		showCommand("queue"),
		queueGroupsCommand(),
		queueOperation("purge", "purged", "Remove all that waits in a queue", "What is with consumers stays with them. It takes no time, however much there is.\n'quorate bin' brings it back."),
		queueOperation("pause", "paused", "Deliver nothing from a queue until it is resumed", "Messages can still be sent to it. The pause outlives a change of master."),
		queueOperation("resume", "resumed", "Deliver from a paused queue again", ""),
		queueOperation("delete", "deleted", "Delete a queue with all that is in it", "One with consumers is refused."),
		queueRetryCommand(),
		queueDropGroupCommand(),
		queueSelectorsCommand(),
		queueDropSelectorCommand(),
		createCommand("queue"),
		queueWhyCommand(),
	)
	completeNames(c, "queues")
	return c
}

// master asks each node of this machine until one answers as the master.
func (s *sockets) onMaster(ctx context.Context, do func(*console.Client) error) error {
	clients, err := s.clients()
	if err != nil {
		return err
	}
	answers, responders, err := queryStatus(ctx, clients)
	for i, st := range answers {
		if st.Role == console.Master {
			return do(responders[i])
		}
	}
	if len(answers) > 0 {
		hint := "none is known"
		if m := answers[0].Master; m != "" {
			hint = "it is " + m
		}
		return errors.Join(err, fmt.Errorf("ask the master of the cluster: %s", hint))
	}
	return err
}

func queueListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "list [PATTERN]",
		Short: "List queues, topics and durable subscriptions with what is pending",
		Long: `Lists the destinations of the master that match PATTERN, with ActiveMQ's
wildcards: ORDERS.> or *.EU. Advisory topics are left out unless --all is given.

A row ends with the counts of all reasons except "acknowledged", such as purged=3.
'quorate queue show' explains them.`,
		Args: cobra.MaximumNArgs(1),
	}
	l := listingOf(c)
	all := c.Flags().Bool("all", false, "advisory topics, too")
	c.RunE = func(c *cobra.Command, args []string) error {
		kind, pattern := "", ">"
		if len(args) > 0 {
			kind, pattern = splitName(args[0])
		}
		return l.show(c, func() (any, func(io.Writer) error, error) {
			list := []console.Destination{}
			err := l.api(c.Context(), http.MethodGet, []string{"destinations"}, nil, nil, &list)
			list = slices.DeleteFunc(list, func(d console.Destination) bool {
				destKind, name, _ := strings.Cut(d.Name, "://")
				return kind != "" && kind != destKind || !broker.Match(pattern, name) || !*all && strings.HasPrefix(name, "ActiveMQ.Advisory.")
			})
			return list, func(out io.Writer) error { return printDestinations(out, list) }, err
		})
	}
	return c
}

func printDestinations(out io.Writer, list []console.Destination) error {
	paint := paintFor(out)
	var rows [][]string
	for _, d := range list {
		name := d.Name
		if d.Subscription != "" {
			name += fmt.Sprintf(" (%s of %s)", d.Subscription, d.Client)
		}
		state := ""
		if d.Paused {
			state = "paused"
		}
		rows = append(rows, []string{name, count(d.Pending), size(int64(d.Bytes)), strconv.Itoa(d.Consumers), count(d.Enqueued), count(d.Dequeued), count(d.Expired), count(d.Dead), joined(" ", state, unusualCounts(d.Balance))})
	}
	return printTable(out, []string{"DESTINATION", "PENDING", "SIZE", "CONSUMERS", "ENQUEUED", "DEQUEUED", "EXPIRED", "DEAD", ""}, rows,
		func(_, column int, cell string) string {
			if column == 8 {
				return paint.colour(yellow, cell)
			}
			return cell
		})
}

func count(n uint64) string { return strconv.FormatUint(n, 10) }

// queueOperation does something with a whole queue; done is what is said then.
func queueOperation(do, done, short, long string) *cobra.Command {
	c := &cobra.Command{Use: do + " NAME", Short: short, Long: strings.TrimSpace(short + ". " + long), Args: cobra.ExactArgs(1)}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf("queue", args[0])
		if err != nil {
			return err
		}
		method, path := http.MethodPost, []string{"queues", name, do}
		if do == "delete" {
			method, path = http.MethodDelete, path[:2]
		}
		if err := s.api(c.Context(), method, path, nil, nil, nil); err != nil {
			return err
		}
		return printResult(c, "%s %s", done, name)
	}
	return c
}

func queueRetryCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "retry NAME", Short: "Send the dead letters of a queue back where they died", Args: cobra.ExactArgs(1),
		Long: `Sends the dead letters of a queue back where they died. NAME is a dead letter queue,
such as ActiveMQ.DLQ. Messages without an original destination stay.`,
	}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf("queue", args[0])
		if err != nil {
			return err
		}
		var result api.Change
		if err := s.api(c.Context(), http.MethodPost, []string{"queues", name, "retry"}, nil, api.Selection{All: true}, &result); err != nil {
			return err
		}
		text := fmt.Sprintf("sent %d messages of %s back where they died", result.Done, name)
		if result.Busy > 0 {
			text += fmt.Sprintf("; %d stay with consumers", result.Busy)
		}
		if result.Left > 0 {
			text += fmt.Sprintf("; %d stay, because no durable subscription to their topic wants them", result.Left)
		}
		return failIfSkipped(printResult(c, "%s", text), int(result.Left+result.Busy))
	}
	return c
}

func queueGroupsCommand() *cobra.Command {
	c := &cobra.Command{Use: "groups NAME", Short: "List the message groups of a queue and who has them", Args: cobra.ExactArgs(1)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf("queue", args[0])
		if err != nil {
			return err
		}
		return l.show(c, func() (any, func(io.Writer) error, error) {
			list := []console.Group{}
			err := l.api(c.Context(), http.MethodGet, []string{"queues", name, "groups"}, nil, nil, &list)
			return list, func(out io.Writer) error {
				var rows [][]string
				for _, g := range list {
					rows = append(rows, []string{g.Name, g.Consumer, strconv.Itoa(g.Outstanding), strconv.Itoa(g.Waiting)})
				}
				return printTable(out, []string{"GROUP", "CONSUMER", "OUTSTANDING", "WAITING"}, rows, nil)
			}, err
		})
	}
	return c
}

func queueDropGroupCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "drop-group NAME [GROUP]",
		Short: "Take a message group, or all, from its consumer",
		Long: `The next message of the group goes to whichever consumer is free, once what the
old one holds is settled.`,
		Args: cobra.RangeArgs(1, 2),
	}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf("queue", args[0])
		if err != nil {
			return err
		}
		query := url.Values{}
		if len(args) > 1 {
			if args[1] == "" {
				return usageError{errors.New("the group has no name: without one all groups are meant")}
			}
			query.Set("group", args[1])
		}
		var removed api.Groups
		if err := s.api(c.Context(), http.MethodDelete, []string{"queues", name, "groups"}, query, nil, &removed); err != nil {
			return err
		}
		return printResult(c, "took %d groups of %s from their consumers", removed.Dropped, name)
	}
	return c
}
