package cli

import (
	"cmp"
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

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message/spelling"
	"github.com/quorate/quorate/internal/message/wildcard"
)

func queueCommand() *cobra.Command {
	c := &cobra.Command{Use: "queue", Short: "List, inspect, tap, purge, pause or delete queues"}
	c.AddCommand(
		queueListCommand(),
		showCommand("queue"),
		queueGroupsCommand(),
		queuePurgeCommand(),
		queuePauseCommand(true, "Stop deliveries from a queue until it is resumed", "Producers can still send to the queue.\nThe queue stays paused after a failover."),
		queuePauseCommand(false, "Resume deliveries from a paused queue", ""),
		deleteCommand("queue", "Delete a queue and all its messages", "Deletes a queue that has no consumers. Its messages go to the bin.\n"+forceHelp),
		queueRetryCommand(),
		queueDropGroupCommand(),
		queueSelectorsCommand(),
		queueDropSelectorCommand(),
		createCommand("queue"),
		queueWhyCommand(),
		producersCommand("queue"),
		queueTapCommand(),
	)
	completeNames(c, "queues")
	return c
}

// onMaster calls do with the client of a selected node that reaches the master.
func (s *sockets) onMaster(ctx context.Context, do func(*console.Client) error) error {
	clients, err := s.clients()
	if err != nil {
		return err
	}
	client, _, err := reachMaster(ctx, clients)
	if err != nil {
		return err
	}
	s.prefer(client)
	return do(client)
}

// reachMaster returns the master if it is among the selected nodes, or else a node that forwards requests
// to the master.
func reachMaster(ctx context.Context, clients []*console.Client) (*console.Client, console.Status, error) {
	answers, responders, err := queryUntil(ctx, clients, func(c *console.Client, st console.Status) bool {
		follows := st.Role == console.Slave && st.Ready
		return st.Role == console.Master || c.IsRemote() && follows
	})
	if len(answers) == 0 {
		return nil, console.Status{}, err
	}
	for _, suits := range []func(console.Status) bool{
		func(st console.Status) bool { return st.Role == console.Master },
		func(st console.Status) bool { return st.Role == console.Slave && forwards(st) },
		forwards,
	} {
		if i := slices.IndexFunc(answers, suits); i >= 0 {
			return responders[i], answers[i], nil
		}
	}
	st := bestInformed(answers)
	switch st.Master {
	case st.Node:
		return nil, st, errors.Join(err, fmt.Errorf("%s is not serving as the master: %s", cmp.Or(st.Node, "this node"), st.Reason))
	case "":
		return nil, st, errors.Join(err, fmt.Errorf("there is no master: the state of this node is %s", describeState(st)))
	}
	return nil, st, errors.Join(err, fmt.Errorf("%s is not the master, and not a member of the cluster: run this command on the machine of %s", st.Node, st.Master))
}

// forwards reports whether a node forwards requests to the master, as every member of a cluster does.
func forwards(st console.Status) bool {
	return len(st.Members) > 1 && slices.ContainsFunc(st.Members, func(m console.Member) bool { return m.MemberName == st.Node })
}

func queueListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "list [PATTERN]",
		Short: "List queues, topics and durable subscriptions with their message counts",
		Long: `Lists the destinations that match PATTERN. The pattern uses ActiveMQ's wildcards, such as
ORDERS.> or *.EU. Advisory topics are omitted unless --all is given.

Each row ends with the counts of all outcomes other than "acknowledged", such as purged=3.
'quorate queue show' explains them.`,
		Args: cobra.MaximumNArgs(1),
	}
	l := listingOf(c)
	all := c.Flags().Bool("all", false, "include advisory topics")
	c.RunE = func(c *cobra.Command, args []string) error {
		kind, pattern := "", ">"
		if len(args) > 0 {
			kind, pattern = spelling.Split(args[0])
		}
		return l.show(c, func(ctx context.Context) ([]listedDestination, error) {
			list, err := l.resource[[]console.Destination](nil, "destinations")(ctx)
			return listedDestinations(slices.DeleteFunc(list, func(d console.Destination) bool {
				destKind, name, _ := strings.Cut(d.Name, "://")
				return kind != "" && kind != destKind || !wildcard.Match(pattern, name) || !*all && strings.HasPrefix(name, "ActiveMQ.Advisory.")
			})), err
		}, printDestinations)
	}
	return c
}

// A listedDestination is a row of "queue list". It adds the names that the API's other lists use.
type listedDestination struct {
	console.Destination
	Queue    string `json:"queue,omitempty"`
	Topic    string `json:"topic,omitempty"`
	Messages uint64 `json:"messages"`
}

func listedDestinations(list []console.Destination) []listedDestination {
	rows := make([]listedDestination, len(list))
	for i, d := range list {
		rows[i] = listedDestination{Destination: d, Messages: d.Pending}
		if kind, name, _ := strings.Cut(d.Name, "://"); strings.HasSuffix(kind, "topic") {
			rows[i].Topic = name
		} else {
			rows[i].Queue = name
		}
	}
	return rows
}

func printDestinations(out io.Writer, list []listedDestination) error {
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
	return printTable(out, []string{"DESTINATION", "PENDING", "SIZE", "CONSUMERS", "ENQUEUED", "DEQUEUED", "EXPIRED", "DEAD-LETTERED", ""}, rows,
		func(_, column int, cell string) string {
			if column == 8 {
				return paint.colour(yellow, cell)
			}
			return cell
		})
}

func count(n uint64) string { return strconv.FormatUint(n, 10) }

const forceHelp = "With --force, the command also erases the consumed messages in the history."

func queuePurgeCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "purge NAME", Short: "Remove all pending messages from a queue", Args: cobra.ExactArgs(1),
		Long: "Removes all pending messages from a queue. The messages go to the bin.\nConsumers can still acknowledge the messages that they hold.\n" + forceHelp,
	}
	s := removalOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := s.nameToChange(c.Context(), "queue", args[0])
		if err != nil {
			return err
		}
		result := &change{Queue: name}
		return s.run(c, request{method: http.MethodPost, path: []string{"queues", name, "purge"}}, result, func() string {
			return fmt.Sprintf("purged %s: %s", name, result.messages())
		})
	}
	return c
}

// queuePauseCommand returns the command that pauses a queue, or the one that resumes it.
func queuePauseCommand(pause bool, short, long string) *cobra.Command {
	do, opposite := "pause", "resume"
	if !pause {
		do, opposite = opposite, do
	}
	c := &cobra.Command{Use: do + " NAME", Short: short, Long: strings.TrimSpace(short + ". " + long), Args: cobra.ExactArgs(1)}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := s.nameToChange(c.Context(), "queue", args[0])
		if err != nil {
			return err
		}
		var before api.Destination
		found, err := s.lookUp(c.Context(), []string{"queues", name}, nil, &before)
		if err != nil {
			return err
		}
		if err := s.api(c.Context(), http.MethodPost, []string{"queues", name, do}, nil, nil, nil); err != nil {
			return err
		}
		result := struct {
			change
			Paused   bool   `json:"paused"`
			Messages uint64 `json:"messages"`
		}{change{Queue: name}, pause, before.Messages}
		switch {
		case before.Paused && pause:
			return presentChange(c, result, "%s is paused already", name)
		case found && before.Paused == pause:
			return presentChange(c, result, "%s is not paused", name)
		}
		result.undoing = undoWith(c, "queue "+opposite, []string{destinationArg("queue", name)})
		return presentChange(c, result, "%sd %s, which has %s", do, name, plural(int(before.Messages), "pending message"))
	}
	return c
}

func queueRetryCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "retry NAME", Short: "Move messages from a dead letter queue back to their original destinations", Args: cobra.ExactArgs(1),
		Long: `Moves all dead letters from the queue NAME, such as ActiveMQ.DLQ, back to their original
destinations. Messages that never failed stay there. The exit status is 1 if any message stays in the queue.
A topic's dead letter that a bridge has brought from another broker needs --force, because its subscriber is there.`,
	}
	s := reviewOf(c, true)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := s.nameToChange(c.Context(), "queue", args[0])
		if err != nil {
			return err
		}
		result := &change{Queue: name}
		return s.run(c, request{method: http.MethodPost, path: []string{"queues", name, "retry"}, body: api.Selection{All: true}}, result, result.describeRetry)
	}
	return c
}

func (ch *change) describeRetry() string {
	ch.Permanent = !ch.isEmpty()
	return fmt.Sprintf("moved %s from %s back to their original destinations", ch.messages(), ch.Queue)
}

func queueGroupsCommand() *cobra.Command {
	c := &cobra.Command{Use: "groups NAME", Short: "List the message groups of a queue and their consumers", Args: cobra.ExactArgs(1)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf("queue", args[0])
		if err != nil {
			return err
		}
		return l.show(c, l.resource[[]console.Group](nil, "queues", name, "groups"), groupTable.print)
	}
	return c
}

var groupTable = table[console.Group]{
	headings: []string{"GROUP", "CONSUMER", "IN FLIGHT", "WAITING"},
	row: func(g console.Group) []string {
		return []string{g.Name, g.Consumer, strconv.Itoa(g.Outstanding), strconv.Itoa(g.Waiting)}
	},
}

func queueDropGroupCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "drop-group NAME [GROUP]",
		Short: "Release one or all message groups of a queue from their consumers",
		Long: `Releases GROUP from its consumer, or all groups of the queue if GROUP is omitted. When the
previous consumer has no unacknowledged messages of the group left, the group's next message
goes to any available consumer.`,
		Args: cobra.RangeArgs(1, 2),
	}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := s.nameToChange(c.Context(), "queue", args[0])
		if err != nil {
			return err
		}
		query := url.Values{}
		if len(args) > 1 {
			if args[1] == "" {
				return usageError{errors.New("the group name is empty: omit it to release all groups")}
			}
			query.Set("group", args[1])
		}
		var removed api.Groups
		if err := s.api(c.Context(), http.MethodDelete, []string{"queues", name, "groups"}, query, nil, &removed); err != nil {
			return err
		}
		result := change{Queue: name, Change: &api.Change{Done: removed.Dropped}, undoing: undoing{Permanent: removed.Dropped > 0}}
		return presentChange(c, result, "released %d groups of %s from their consumers", removed.Dropped, name)
	}
	return c
}
