package cli

import (
	"cmp"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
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
		return l.show(c, func() (any, func(io.Writer) error, error) {
			var page api.List[api.Producer]
			err := l.api(c.Context(), http.MethodGet, []string{kind + "s", name, "producers"}, url.Values{"limit": {count(uint64(*most))}}, nil, &page)
			return page.Items, func(out io.Writer) error { return printProducers(out, kind+"://"+name, page.Items) }, err
		})
	}
	return c
}

func printProducers(out io.Writer, destination string, all []api.Producer) error {
	head := []string{"MESSAGES/S", "BYTES/S", "SENT", "IDLE", "USER", "ADDRESS", "PROTOCOL", "CLIENT", "CONNECTION", "SENDS TO"}
	if !slices.ContainsFunc(all, func(p api.Producer) bool { return p.Destination != destination }) {
		head = head[:len(head)-1]
	}
	var rows [][]string
	for _, p := range all {
		idle := max(time.Since(p.LastSend), 0).Round(time.Second)
		rows = append(rows, []string{strconv.FormatFloat(p.Rate, 'f', 1, 64), size(int64(p.ByteRate)), count(p.Sent), idle.String(), cmp.Or(p.User, "-"), p.Address, p.Protocol,
			cmp.Or(p.Client, "-"), cmp.Or(p.Connection, "(closed)"), p.Destination}[:len(head)])
	}
	return printTable(out, head, rows, nil)
}
