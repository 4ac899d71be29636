package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message/wildcard"
)

func messageCommand() *cobra.Command {
	c := &cobra.Command{Use: "message", Short: "List, trace, export, send, replay, move, copy, remove or retry messages"}
	c.AddCommand(
		messageListCommand(),
		messageHistoryCommand(),
		messageTraceCommand(),
		messageExportCommand(),
		messageSendCommand(),
		messageReplayCommand(),
		messageOperation("move", "Move messages from a queue to another destination"),
		messageOperation("copy", "Copy messages from a queue to another destination"),
		messageOperation("remove", "Remove messages from a queue"),
		messageOperation("retry", "Move messages from a dead letter queue back to their original destinations"),
	)
	completeNames(c, "queues")
	return c
}

func messageListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list QUEUE", Short: "List or search the messages of queues without consuming them", Args: cobra.ExactArgs(1),
		Long: `Lists the messages of a queue in order, without consuming them. QUEUE can be a pattern with
ActiveMQ's wildcards: 'orders.*' searches some queues, and '>' all of them. With --json, the
output has the whole messages, which "message send --file" accepts. The exit status is 1 if the
list lacks a damaged message.`,
	}
	return listMessages(c, messageTable, func(args []string, query url.Values) ([]string, error) {
		name, err := nameOf("queue", args[0])
		if wildcard.IsPattern(name) || query.Get("correlationId") != "" { // a search, which may find no queue
			query.Set("queues", name)
			return []string{"messages"}, err
		}
		return []string{"queues", name, "messages"}, err
	})
}

// A messageRoute returns the path of the request for a command's arguments, and adds to its query.
type messageRoute func(args []string, query url.Values) ([]string, error)

// listMessages completes c as a command that lists messages.
func listMessages(c *cobra.Command, columns table[api.Message], route messageRoute) *cobra.Command {
	l := listingOf(c)
	filter := filterOf(c, "list")
	limit := c.Flags().Int("count", 100, "maximum number of messages to list; 0 lists all")
	c.RunE = func(c *cobra.Command, args []string) error {
		query := filter.Query()
		if wantsJSON(c.Context()) {
			query.Set("whole", "true")
		}
		path, err := route(args, query)
		if err != nil {
			return err
		}
		var found api.Messages
		err = l.show(c, func(context.Context) (_ []api.Message, err error) {
			found, err = l.messages(c, path, maps.Clone(query), *limit)
			return found.Items, err
		}, columns.print)
		return cmp.Or(err, found.Omissions())
	}
	return c
}

// messages fetches messages page by page. The argument most limits their number; 0 means no limit.
func (s *sockets) messages(c *cobra.Command, path []string, query url.Values, most int) (api.Messages, error) {
	const page = 1000
	all := api.Messages{Items: []api.Message{}}
	for {
		limit := page
		if most > 0 {
			limit = min(page, most-len(all.Items))
		}
		query.Set("limit", strconv.Itoa(limit))
		var part api.Messages
		if err := s.api(c.Context(), http.MethodGet, path, query, nil, &part); err != nil {
			return all, err
		}
		all.AddOmissions(&part)
		if all.Items = append(all.Items, part.Items...); part.Next == "" {
			return all, nil
		}
		if most > 0 && len(all.Items) >= most {
			noteTruncated(c, most)
			return all, nil
		}
		query.Set("after", part.Next)
	}
}

// noteTruncated prints to standard error that --count has cut a list short.
func noteTruncated(c *cobra.Command, shown int) {
	fmt.Fprintf(c.ErrOrStderr(), "quorate: the list stops after %d entries; --count 0 lists all\n", shown)
}

// messageTable shows the queue only for a search, and origins and causes only for a list with dead letters.
var messageTable = table[api.Message]{
	headings: []string{"QUEUE", "MESSAGE", "SENT", "SIZE", "FAILED DELIVERIES", "CONSUMER", "BODY", "ORIGIN", "CAUSE"},
	row:      messageRow,
	optional: map[string]func(api.Message) bool{"QUEUE": func(m api.Message) bool { return m.Queue != "" }, "ORIGIN": isDeadLetter, "CAUSE": isDeadLetter},
}

func messageRow(m api.Message) []string {
	sent, origin := "-", ""
	if m.Sent != nil {
		sent = m.Sent.Local().Format(time.DateTime)
	}
	cause, dead := failureCause(m)
	if dead {
		origin = m.Original
	}
	return []string{m.Queue, m.ID, sent, size(int64(m.Size)), strconv.Itoa(m.Failures), m.Consumer,
		shortBody(&m), origin, shortText(strings.TrimPrefix(cause, "java.lang.Throwable: "))}
}

// failureCause returns why m has become a dead letter, if it is one.
func failureCause(m api.Message) (cause string, dead bool) {
	cause, dead = m.Properties.Get("dlqDeliveryFailureCause").(string)
	return cause, dead
}

func isDeadLetter(m api.Message) bool {
	_, dead := failureCause(m)
	return dead
}

func shortBody(m *api.Message) string { return cmp.Or(shortText(m.Body.Text), m.Body.Kind) }

// shortText cuts a text to the width of a column.
func shortText(text string) string {
	const longest = 60
	if runes := []rune(text); len(runes) > longest {
		return string(runes[:longest]) + "…"
	}
	return text
}

// messageOperation returns the command for the operation named by do, such as "move". The command
// applies to one message, to the messages that match a selector, or to all messages. It does not
// affect messages that arrive while it runs.
func messageOperation(do, short string) *cobra.Command {
	hasDestination := do == "move" || do == "copy"
	c := &cobra.Command{Use: do + " QUEUE", Short: short, Args: cobra.ExactArgs(1), Long: short + ".\n\nSelect the messages with --id, --selector or --all. Messages that are in flight to consumers\ncan only be copied. The exit status is 1 if a selected message is skipped, or if no message\nhas the ID."}
	if hasDestination {
		c.Use, c.Args = do+" QUEUE DESTINATION", cobra.ExactArgs(2)
	}
	s := reviewOf(c, do != "copy")
	sel := api.Selection{}
	c.Flags().StringVar(&sel.ID, "id", "", "select the message with this JMSMessageID")
	c.Flags().StringVar(&sel.Selector, "selector", "", "select the messages that match this selector, such as \"color = 'red'\"")
	c.Flags().BoolVar(&sel.All, "all", false, "select all messages")
	c.Flags().IntVar(&sel.Most, "count", 0, "maximum number of messages to process; 0 means no limit")
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := s.nameToChange(c.Context(), "queue", args[0])
		if err != nil {
			return err
		}
		if (sel.ID != "" || sel.Selector != "") == sel.All {
			return usageError{errors.New("select the messages either with --id or --selector, or with --all")}
		}
		if hasDestination {
			kind, to, err := s.target(c.Context(), args[1])
			if err != nil {
				return err
			}
			sel.To = kind + "://" + to
			if err := s.confirmTarget(c, []string{"queues", name, do}, sel); err != nil {
				return err
			}
		}
		result := &change{Queue: name, ID: sel.ID, To: sel.To}
		err = s.run(c, request{method: http.MethodPost, path: []string{"queues", name, do}, body: sel}, result, func() string {
			switch do {
			case "move":
				result.undoing = s.undoArrival(c, sel.To, sel, result.Done, name)
				return fmt.Sprintf("moved %s from %s to %s", result.messages(), name, sel.To)
			case "copy":
				result.undoing = s.undoArrival(c, sel.To, sel, result.Done, "")
				return fmt.Sprintf("copied %s from %s to %s", result.messages(), name, sel.To)
			case "retry":
				return result.describeRetry()
			}
			return fmt.Sprintf("removed %s from %s", result.messages(), name)
		})
		if err == nil && sel.ID != "" && result.isEmpty() {
			return fmt.Errorf("queue %s has no matching message with the ID %s", name, sel.ID)
		}
		return err
	}
	return c
}
