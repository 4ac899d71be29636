package cli

import (
	"cmp"
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
)

func connectionCommand() *cobra.Command {
	c := &cobra.Command{Use: "connection", Short: "List client connections, or close one"}
	c.AddCommand(connectionListCommand(), connectionEndCommand())
	return c
}

func connectionListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list [TEXT]", Short: "List connections; TEXT filters by connection ID, client ID, user, address or node", Args: cobra.MaximumNArgs(1)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		return l.show(c, l.allPages("connections", args, func(o api.Connection) string { return o.ID }), connectionTable.print)
	}
	return c
}

var connectionTable = table[api.Connection]{
	headings: []string{"CONNECTION", "CLIENT", "USER", "ADDRESS", "PROTOCOL", "AGE", "CONSUMERS", "SENT", "RECEIVED", "NODE"},
	row: func(o api.Connection) []string {
		return []string{o.ID, cmp.Or(o.Client, "-"), cmp.Or(o.User, "-"), o.Address, o.Protocol, time.Since(o.Since).Round(time.Second).String(),
			strconv.Itoa(o.Consumers), count(o.Sent), count(o.Received), cmp.Or(o.Node, "master")}
	},
	optional: map[string]func(api.Connection) bool{"NODE": func(o api.Connection) bool { return o.Node != "" }},
}

func connectionEndCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "end CONNECTION", Short: "Close a client connection", Args: cobra.ExactArgs(1),
		Long: "Closes the connection with the ID that 'quorate connection list' shows. Its unacknowledged\nmessages return to their queues. A failover client reconnects immediately.",
	}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := s.api(c.Context(), http.MethodDelete, []string{"connections", args[0]}, nil, nil, nil); err != nil {
			return err
		}
		return presentChange(c, change{ID: args[0], undoing: permanent}, "closed %s", args[0])
	}
	return c
}
