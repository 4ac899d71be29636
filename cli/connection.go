package cli

import (
	"cmp"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/console/api"
)

func connectionCommand() *cobra.Command {
	c := &cobra.Command{Use: "connection", Short: "Look at the clients, and end a connection"}
	c.AddCommand(connectionListCommand(), connectionEndCommand())
	return c
}

func connectionListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list [TEXT]", Short: "List the connections whose id, client id, user or address have TEXT in them", Args: cobra.MaximumNArgs(1)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		return l.show(c, func() (any, func(io.Writer) error, error) {
			all, err := listAll[api.Connection](c, l.sockets, "connections", args)
			return all, func(out io.Writer) error {
				var rows [][]string
				for _, o := range all {
					rows = append(rows, []string{o.ID, cmp.Or(o.Client, "-"), cmp.Or(o.User, "-"), o.Address, o.Protocol, time.Since(o.Since).Round(time.Second).String(),
						strconv.Itoa(o.Consumers), count(o.Sent), count(o.Received)})
				}
				return printTable(out, []string{"CONNECTION", "CLIENT", "USER", "ADDRESS", "PROTOCOL", "FOR", "CONSUMERS", "SENT", "RECEIVED"}, rows, nil)
			}, err
		})
	}
	return c
}

func connectionEndCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "end CONNECTION", Short: "End a connection", Args: cobra.ExactArgs(1),
		Long: "Ends a connection, by the id that 'connection list' shows. What it has not acknowledged goes\nback to the queues. A client with failover connects again at once.",
	}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := s.api(c.Context(), http.MethodDelete, []string{"connections", args[0]}, nil, nil, nil); err != nil {
			return err
		}
		return printResult(c, "%s has ended", args[0])
	}
	return c
}
