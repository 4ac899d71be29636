package cli

import (
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
)

const timesHelp = `TIME is a duration before now such as 90m or 2d, a time of day such as 09:30, a date such as
2030-01-31 or yesterday, a date with a time, or RFC 3339. It is local unless it names a zone. A date
means the beginning of that day.`

const historyHelp = `in the order of their
acknowledgements. The history has only persistent messages. With --json, the output has the whole
messages. The exit status is 1 if the history has a gap in the period.

` + timesHelp

func messageHistoryCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "history QUEUE", Short: "List the messages that were consumed from a queue", Args: cobra.ExactArgs(1),
		Long:    "Lists the messages that were consumed from a queue, " + historyHelp + "\n\n" + wildcardHelp,
		Example: "  quorate message history orders --from 90m\n  quorate message history orders --correlation-id order-7",
	}
	return listConsumed(c, func(args []string, _ url.Values) ([]string, error) {
		name, err := nameOf("queue", args[0])
		return []string{"queues", name, "consumed"}, err
	})
}

func subscriptionHistoryCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "history CLIENT NAME", Short: "List the messages that were consumed from a durable subscription", Args: cobra.ExactArgs(2),
		Long: "Lists the messages that were consumed from a durable subscription, " + historyHelp,
	}
	return listConsumed(c, func(args []string, query url.Values) ([]string, error) {
		query["client"], query["name"] = args[:1], args[1:]
		return []string{"subscription", "consumed"}, nil
	})
}

// listConsumed is listMessages for a route of the history.
func listConsumed(c *cobra.Command, route messageRoute) *cobra.Command {
	p := pastPeriodOf(c, "list")
	return listMessages(c, consumedTable, func(args []string, query url.Values) ([]string, error) {
		if err := p.addTo(query, c.ErrOrStderr()); err != nil {
			return nil, err
		}
		return route(args, query)
	})
}

var consumedTable = table[api.Message]{
	headings: []string{"CONSUMED", "QUEUE", "MESSAGE", "CORRELATION ID", "SIZE", "CONSUMER", "BODY"},
	row: func(m api.Message) []string {
		return []string{m.Consumed.Local().Format(time.DateTime), m.Queue, m.ID, m.CorrelationID, size(int64(m.Size)), m.Consumer, shortBody(&m)}
	},
	optional: map[string]func(api.Message) bool{"QUEUE": hasQueue},
}

// A pastPeriod has the flags --from and --until.
type pastPeriod struct{ from, until string }

func pastPeriodOf(c *cobra.Command, verb string) *pastPeriod {
	p := new(pastPeriod)
	c.Flags().StringVar(&p.from, "from", "", verb+" the messages that were consumed since this `TIME`")
	c.Flags().StringVar(&p.until, "until", "", verb+" the messages that were consumed before this `TIME`")
	return p
}

// parse returns a zero time for an omitted flag.
func (p *pastPeriod) parse(now time.Time) (from, until time.Time, err error) {
	if p.from != "" {
		if from, err = parsePast(p.from, now); err != nil {
			return from, until, usagef("--from: %v", err)
		}
	}
	if p.until != "" {
		if until, err = parsePast(p.until, now); err != nil {
			return from, until, usagef("--until: %v", err)
		}
	}
	switch {
	case from.After(now):
		err = usagef("--from: %s is in the future", from.Format(zonedTime))
	case !until.IsZero() && !from.Before(until):
		err = usagef("the period %s is empty", describePeriod(from, until))
	}
	return from, until, err
}

// addTo adds the period to the query of a request, and prints how it was understood.
func (p *pastPeriod) addTo(query url.Values, notes io.Writer) error {
	from, until, err := p.parse(time.Now())
	if err != nil {
		return err
	}
	for name, t := range map[string]time.Time{"from": from, "until": until} {
		if !t.IsZero() {
			query.Set(name, t.Format(time.RFC3339Nano))
		}
	}
	fmt.Fprintln(notes, "quorate: messages consumed", describePeriod(from, until))
	return nil
}

const zonedTime = time.DateTime + " MST"

func describePeriod(from, until time.Time) string {
	begin, end := "the beginning of the history", "now"
	if !from.IsZero() {
		begin = from.Local().Format(zonedTime)
	}
	if !until.IsZero() {
		end = until.Local().Format(zonedTime)
	}
	return "from " + begin + " until " + end
}
