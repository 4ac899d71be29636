package cli

import (
	"cmp"
	"context"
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
		Long: `Lists the messages of a queue in order, without consuming them. With --json, the output has the
whole messages, which "message send --file" accepts. The exit status is 1 if the list lacks a
damaged message.

` + wildcardHelp,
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
	optional: map[string]func(api.Message) bool{"QUEUE": hasQueue, "ORIGIN": isDeadLetter, "CAUSE": isDeadLetter},
}

// hasQueue reports whether m is the result of a search in several queues.
func hasQueue(m api.Message) bool { return m.Queue != "" }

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

const operationHelp = `.

Select the messages with --id, --correlation-id, --selector and --text, or with --all. If several
messages in a queue have the ID, add --count or another filter. Messages that are in flight to
consumers can only be copied. The exit status is 1 if a selected message is skipped, or if no
message has the ID.

` + wildcardHelp

// messageOperation returns the command for the operation named by do, such as "move". The command does not
// affect messages that arrive while it runs.
func messageOperation(do, short string) *cobra.Command {
	c := &cobra.Command{Use: do + " QUEUE", Short: short, Args: cobra.ExactArgs(1), Long: short + operationHelp}
	if do == "move" || do == "copy" {
		c.Use, c.Args = do+" QUEUE DESTINATION", cobra.ExactArgs(2)
	}
	var s *review
	var erase bool
	if do == "remove" {
		s, c.Long = removalOf(c), c.Long+eraseHelp
		c.Flags().BoolVar(&erase, "erase", false, "destroy the selected messages permanently in all their states, including consumed ones")
	} else {
		s = reviewOf(c, do != "copy")
	}
	var sel api.Selection
	filter := filterOf(c, do)
	c.Flags().BoolVar(&sel.All, "all", false, "select all messages")
	c.Flags().IntVar(&sel.Most, "count", 0, "maximum number of messages to process; 0 means no limit")
	c.RunE = func(c *cobra.Command, args []string) error {
		if sel.Filter = *filter; (sel.Filter != api.Filter{}) == sel.All {
			return usagef("select the messages either with --id, --correlation-id, --selector or --text, or with --all")
		}
		if err := refuseEmpty(c); err != nil {
			return err
		}
		if erase {
			return s.erase(c, args[0], sel)
		}
		return s.changeMessages(c, do, args, sel)
	}
	return c
}

// changeMessages runs a command of messageOperation. args has the queue, and the target if there is one.
func (r *review) changeMessages(c *cobra.Command, do string, args []string, sel api.Selection) error {
	name, err := r.nameToChange(c.Context(), "queue", args[0])
	if err != nil {
		return err
	}
	path := []string{"queues", name, do}
	if len(args) > 1 {
		kind, to, err := r.target(c.Context(), args[1])
		if err != nil {
			return err
		}
		sel.To = kind + "://" + to
		if err := r.confirmTarget(c, path, sel); err != nil {
			return err
		}
	}
	result := &change{Queue: name, ID: sel.ID, To: sel.To}
	err = r.run(c, request{method: http.MethodPost, path: path, body: sel}, result, func() string {
		switch do {
		case "move":
			result.undoing = r.undoArrival(c, sel.To, sel, result.Done, name)
			return fmt.Sprintf("moved %s from %s to %s", result.messages(), name, sel.To)
		case "copy":
			result.undoing = r.undoArrival(c, sel.To, sel, result.Done, "")
			return fmt.Sprintf("copied %s from %s to %s", result.messages(), name, sel.To)
		case "retry":
			return result.describeRetry()
		}
		return fmt.Sprintf("removed %s from %s", result.messages(), name)
	})
	foundNothing := result.isEmpty() && result.Consumed == 0
	if err != nil || sel.ID == "" || !foundNothing {
		return err
	}
	hint := ""
	if do == "remove" {
		hint = "; --erase also finds a message that is consumed, scheduled, dead or in the bin"
	}
	return fmt.Errorf("queue %s has no matching message with the ID %s%s", name, sel.ID, hint)
}
