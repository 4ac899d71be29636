package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
)

// The exit statuses of message trace if it finds neither an event nor a stored copy.
const (
	traceNotFound   exit = 3 // the history and the whole store were searched
	traceIncomplete exit = 4 // the history or the search of the store is incomplete
)

const traceTime = time.DateTime + ".000"

func messageTraceCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "trace [ID]", Short: "Show what happened to a message", Args: cobra.MaximumNArgs(1),
		Long: `Shows the history of a message: when and from which client it arrived, where it was copied,
which consumers received or rejected it, who replayed or restored it, and how it left the broker.
It also shows where copies of the message are stored now. ID is the JMSMessageID, or the
message-id of an AMQP message.

If the message has a W3C traceparent, the command also shows its trace context. ID can be a W3C
trace id or a traceparent, which selects the messages of that distributed trace.

If no message has that ID, it is taken as a correlation id, which selects up to 100 persistent
messages. --correlation-id searches only for that.

The arrivals and exits of persistent messages come from the history on disk, which survives
crashes and covers usage.history. Deliveries and non-persistent messages are only in the memory of
the node that was master. The command says which parts are missing. The search for stored copies
stops after 5 seconds or 1,000 copies.

Exit status:
  0  an event or a stored copy was found
  1  the master could not be queried
  3  the message is neither in the store nor in the history that the limits retain
  4  nothing was found, but that history or the search is incomplete`,
	}
	l := listingOf(c)
	correlation := c.Flags().String("correlation-id", "", "trace the persistent messages with this correlation `ID`")
	c.RunE = func(c *cobra.Command, args []string) error {
		query := url.Values{"correlationId": {*correlation}}
		if len(args) > 0 {
			query = url.Values{"id": args}
		}
		if (query.Get("id") == "") == (*correlation == "") {
			return usageError{errors.New("specify either a message ID or --correlation-id")}
		}
		var t api.Trace
		err := l.show(c, func(ctx context.Context) (_ *api.Trace, err error) {
			t, err = l.resource[api.Trace](query, "trace")(ctx)
			return &t, err
		}, printTrace)
		if err != nil || l.watch > 0 {
			return err
		}
		return traceStatus(&t)
	}
	return c
}

func traceStatus(t *api.Trace) error {
	switch {
	case len(t.Events) > 0 || len(t.Copies) > 0:
		return nil
	case t.Since == nil || t.HistoryLost || !t.SearchComplete:
		return traceIncomplete
	}
	return traceNotFound
}

func printTrace(out io.Writer, t *api.Trace) error {
	var contexts, events, copies [][]string
	for _, c := range t.Contexts {
		contexts = append(contexts, []string{c.MessageID, c.Traceparent, c.Tracestate})
	}
	for i := range t.Events {
		e := &t.Events[i]
		events = append(events, []string{e.At.Local().Format(traceTime), e.Kind, locationText(e.Location), clientText(e.Client), withMessage(e.MessageID, eventDetail(e))})
	}
	for i := range t.Copies {
		c := &t.Copies[i]
		copies = append(copies, []string{locationText(c.Location), c.State, withMessage(c.MessageID, copyDetail(c))})
	}
	history, stored := "History (disabled)", "Stored copies"
	if t.Since != nil {
		history = "History since " + t.Since.Local().Format(traceTime)
	}
	if t.HistoryMissing {
		history += " (incomplete)"
	}
	if !t.SearchComplete {
		stored += " (incomplete search)"
	}
	if len(contexts) > 0 {
		if err := printSection(out, "Trace context", []string{"MESSAGE", "TRACEPARENT", "TRACESTATE"}, contexts); err != nil {
			return err
		}
	}
	if err := printSection(out, history, []string{"TIME", "EVENT", "DESTINATION", "CLIENT", "DETAIL"}, events); err != nil {
		return err
	}
	if err := printSection(out, stored, []string{"DESTINATION", "STATE", "DETAIL"}, copies); err != nil {
		return err
	}
	for _, note := range t.Notes {
		if _, err := fmt.Fprintln(out, printable(note)); err != nil {
			return err
		}
	}
	return nil
}

// printSection prints a title, a table and an empty line.
func printSection(out io.Writer, title string, headings []string, rows [][]string) error {
	var b strings.Builder
	b.WriteString(paintFor(out).colour(bold, title+":") + "\n")
	if len(rows) == 0 {
		b.WriteString("nothing found\n")
	} else if err := printTable(&b, headings, rows, nil); err != nil {
		return err
	}
	_, err := fmt.Fprintln(out, b.String())
	return err
}

func locationText(l api.Location) string {
	if l.Subscription == "" {
		return l.Destination
	}
	return fmt.Sprintf("%s (%s of %s)", l.Destination, l.Subscription, l.SubscriptionClient)
}

func clientText(c *api.TraceClient) string {
	if c == nil {
		return "-"
	}
	name := labelled("client ", c.ClientID)
	if name == "" && c.Address == "" {
		name = labelled("connection ", c.Connection)
	}
	return joined(", ", labelled("user ", c.User), name, joined(" ", c.Protocol, c.Address))
}

// withMessage names the message of a row. The id is empty unless the trace covers a W3C trace id or a correlation id.
func withMessage(id, detail string) string { return joined(", ", labelled("message ", id), detail) }

func eventDetail(e *api.TraceEvent) string {
	label := "Cause: "
	if e.Kind == "scheduled" {
		label = "job "
	}
	return joined(" ", joined(": ", cmp.Or(e.Reason, e.Arrival), e.Description), labelled(label, e.Cause))
}

func copyDetail(c *api.StoredCopy) string {
	parts := []string{labelled("bin entry ", c.Bin), labelled("job ", c.Job), labelled("first sent to ", c.Original)}
	if c.Due != nil {
		parts = append(parts, "due "+c.Due.Local().Format(time.DateTime))
	}
	if c.Failures > 0 {
		parts = append(parts, fmt.Sprintf("failed deliveries: %d", c.Failures))
	}
	return joined(", ", append(parts, labelled("cause: ", c.Cause))...)
}

// labelled returns a value with its label, or "" for an empty value.
func labelled(label, value string) string {
	if value == "" {
		return ""
	}
	return label + value
}

// joined joins the parts that are not empty.
func joined(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), separator)
}
