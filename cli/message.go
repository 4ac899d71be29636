package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/console/api"
)

func messageCommand() *cobra.Command {
	c := &cobra.Command{Use: "message", Short: "Look at the messages of a queue; trace, send, move, copy, remove and retry them"}
	c.AddCommand(
		messageListCommand(),
		messageTraceCommand(),
		messageSendCommand(),
		messageOperation("move", "Move messages of a queue to another destination"),
		messageOperation("copy", "Copy messages of a queue to another destination"),
		messageOperation("remove", "Remove messages from a queue"),
		messageOperation("retry", "Send dead letters back to where they died"),
	)
	completeNames(c, "queues")
	return c
}

func messageListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list QUEUE", Short: "List messages of a queue, without taking them", Args: cobra.ExactArgs(1),
		Long: "Lists messages of a queue in their order, without taking them. --json has all headers and properties, and bodies.",
	}
	l := listingOf(c)
	selector := c.Flags().String("selector", "", "only messages for which it is true, such as \"JMSPriority > 4\"")
	text := c.Flags().String("text", "", "only messages that have this text in their body")
	limit := c.Flags().Int("count", 100, "how many at most; 0 is all")
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf("queue", args[0])
		if err != nil {
			return err
		}
		return l.show(c, func() (any, func(io.Writer) error, error) {
			all, err := l.messages(c, name, url.Values{"selector": {*selector}, "text": {*text}}, *limit)
			return all, func(out io.Writer) error { return printMessages(out, all) }, err
		})
	}
	return c
}

// messages reads the messages of a queue, page by page; most is how many, 0 for all.
func (s *sockets) messages(c *cobra.Command, queue string, query url.Values, most int) ([]api.Message, error) {
	const page = 1000
	all := []api.Message{}
	for {
		limit := page
		if most > 0 {
			limit = min(page, most-len(all))
		}
		query.Set("limit", strconv.Itoa(limit))
		var part api.Messages
		if err := s.api(c.Context(), http.MethodGet, []string{"queues", queue, "messages"}, query, nil, &part); err != nil {
			return nil, err
		}
		if all = append(all, part.Items...); part.Next == "" {
			return all, nil
		}
		if most > 0 && len(all) >= most {
			noteTruncated(c, most)
			return all, nil
		}
		query.Set("after", part.Next)
	}
}

// noteTruncated says on the error output that a list stops at --count.
func noteTruncated(c *cobra.Command, shown int) {
	fmt.Fprintf(c.ErrOrStderr(), "quorate: the list stops after %d entries; --count 0 lists all\n", shown)
}

func printMessages(out io.Writer, all []api.Message) error {
	const longest = 60
	var rows [][]string
	for i := range all {
		m := &all[i]
		sent, body := "-", []rune(m.Body.Text)
		if m.Sent != nil {
			sent = m.Sent.Local().Format(time.DateTime)
		}
		if len(body) > longest {
			body = append(body[:longest], '…')
		}
		if len(body) == 0 {
			body = []rune(m.Body.Kind)
		}
		rows = append(rows, []string{m.ID, sent, size(int64(m.Size)), strconv.Itoa(m.Failures), m.Consumer, string(body)})
	}
	return printTable(out, []string{"MESSAGE", "SENT", "SIZE", "FAILED", "WITH", "BODY"}, rows, nil)
}

func messageSendCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "send DESTINATION [TEXT]", Short: "Send one message; without TEXT it is read from the input", Args: cobra.RangeArgs(1, 2),
		Long: "Sends one persistent message. DESTINATION is queue://NAME, topic://NAME, or the name of a queue.\nWithout TEXT the body is read from the standard input.",
	}
	s := socketsOf(c)
	properties := c.Flags().StringArray("property", nil, "name=value; may be repeated")
	correlation := c.Flags().String("correlation-id", "", "JMSCorrelationID")
	c.RunE = func(c *cobra.Command, args []string) error {
		kind, name := splitName(args[0])
		m := api.NewMessage{CorrelationID: *correlation, Properties: map[string]any{}}
		for _, p := range *properties {
			n, v, ok := strings.Cut(p, "=")
			if !ok {
				return usageError{fmt.Errorf("--property %s: want name=value", p)}
			}
			m.Properties[n] = v
		}
		if len(args) > 1 {
			m.Text = args[1]
		} else {
			raw, err := io.ReadAll(c.InOrStdin())
			if err != nil {
				return err
			}
			m.Text = string(raw)
		}
		where := "queues"
		if kind == "topic" {
			where = "topics"
		}
		var sent api.Sent
		if err := s.api(c.Context(), http.MethodPost, []string{where, name, "messages"}, nil, m, &sent); err != nil {
			return err
		}
		return printResult(c, "%s", sent.ID)
	}
	return c
}

// messageOperation does something with messages that are chosen by an id or a selector, or with all. What
// comes while it works is left alone.
func messageOperation(do, short string) *cobra.Command {
	hasDestination := do == "move" || do == "copy"
	c := &cobra.Command{Use: do + " QUEUE", Short: short, Args: cobra.ExactArgs(1), Long: short + ".\nSay which: --id, --selector or --all. Messages that consumers have stay with them.\nThe exit status is 1 if a selected message stays, or if no message has the id."}
	if hasDestination {
		c.Use, c.Args = do+" QUEUE DESTINATION", cobra.ExactArgs(2)
	}
	s := socketsOf(c)
	sel := api.Selection{}
	c.Flags().StringVar(&sel.ID, "id", "", "the message with this JMSMessageID")
	c.Flags().StringVar(&sel.Selector, "selector", "", "messages for which it is true, such as \"color = 'red'\"")
	c.Flags().BoolVar(&sel.All, "all", false, "all messages")
	c.Flags().IntVar(&sel.Most, "count", 0, "how many at most; 0 is no bound")
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf("queue", args[0])
		if err != nil {
			return err
		}
		if (sel.ID != "" || sel.Selector != "") == sel.All {
			return usageError{errors.New("say which messages: --id or --selector, or else --all")}
		}
		if hasDestination {
			kind, to := splitName(args[1])
			if kind == "" {
				kind = "queue"
			}
			sel.To = kind + "://" + to
		}
		var done api.Change
		if err := s.api(c.Context(), http.MethodPost, []string{"queues", name, do}, nil, sel, &done); err != nil {
			return err
		}
		text := fmt.Sprintf("%d done", done.Done)
		if done.Busy > 0 {
			text += fmt.Sprintf(", %d stay with consumers", done.Busy)
		}
		if done.Left > 0 {
			text += fmt.Sprintf(", %d stay because nothing would keep them there", done.Left)
		}
		if sel.ID != "" && done.Done+done.Busy+done.Left == 0 {
			return fmt.Errorf("queue %s has no matching message with the id %s", name, sel.ID)
		}
		return failIfSkipped(printResult(c, "%s", text), int(done.Busy+done.Left))
	}
	return c
}
