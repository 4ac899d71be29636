package cli

import (
	"cmp"
	"context"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
)

// producersCommand returns the command that lists the senders of a queue or a topic.
func producersCommand(kind string) *cobra.Command {
	c := &cobra.Command{
		Use: "producers NAME", Short: "List the clients that send to a " + kind + ", the fastest first", Args: cobra.ExactArgs(1),
		Long: `Lists the connections that have sent to a ` + kind + ` since the last change of master. The rates cover
the last five to ten seconds. The closed connections of a user and a host share one row, which
stays for an hour after their last message.

RATE LIMIT is the limit of the user, on all its connections together. It says "throttled" if the
limit has delayed a send within the last five seconds.

A row with SENDS TO counts all messages for a destination that leads here, such as a virtual
topic, even if a filter keeps some of them away. 'quorate connection end' closes a connection.`,
	}
	l := listingOf(c)
	most := c.Flags().Uint16("count", 100, "maximum number of producers to list, up to 1000")
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf(kind, args[0])
		if err != nil {
			return err
		}
		return l.show(c, func(ctx context.Context) ([]api.Producer, error) {
			page, err := l.resource[api.List[api.Producer]](url.Values{"limit": {count(uint64(*most))}}, kind+"s", name, "producers")(ctx)
			return page.Items, err
		}, producerTable(kind+"://"+name).print)
	}
	return c
}

func producerTable(destination string) table[api.Producer] {
	return table[api.Producer]{
		headings: []string{"MESSAGES/S", "BYTES/S", "SENT", "IDLE", "USER", "ADDRESS", "PROTOCOL", "CLIENT", "CONNECTION", "RATE LIMIT", "SENDS TO"},
		row: func(p api.Producer) []string {
			idle := max(time.Since(p.LastSend), 0).Round(time.Second)
			return []string{strconv.FormatFloat(p.Rate, 'f', 1, 64), size(int64(p.ByteRate)), count(p.Sent), idle.String(), cmp.Or(p.User, "-"), p.Address, p.Protocol,
				cmp.Or(p.Client, "-"), cmp.Or(p.Connection, "(closed)"), cmp.Or(rateLimitOf(p), "-"), p.Destination}
		},
		optional: map[string]func(api.Producer) bool{
			"RATE LIMIT": func(p api.Producer) bool { return rateLimitOf(p) != "" },
			"SENDS TO":   func(p api.Producer) bool { return p.Destination != destination },
		},
	}
}

// rateLimitOf describes the rate limit of a producer's user, or returns "".
func rateLimitOf(p api.Producer) string {
	var parts []string
	if p.MessageLimit > 0 {
		parts = append(parts, count(uint64(p.MessageLimit))+"/s")
	}
	if p.ByteLimit > 0 {
		parts = append(parts, size(int64(p.ByteLimit))+"/s")
	}
	if p.Throttled {
		parts = append(parts, "throttled")
	}
	return strings.Join(parts, ", ")
}
