package cli

import (
	"cmp"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/console"
)

func transactionCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "transaction", Short: "Look at prepared distributed transactions (XA), commit them or roll them back",
		Long: `A prepared transaction waits until its transaction manager decides, however long that takes
and whichever node is the master. The messages that it removes are locked meanwhile.
Decide yourself only if the transaction manager never will: it may have decided
otherwise for the other resources of the transaction.`,
	}
	c.AddCommand(
		transactionListCommand(),
		transactionEndCommand("commit", "committed", "Commit a prepared transaction in place of its transaction manager"),
		transactionEndCommand("rollback", "rolled back", "Roll a prepared transaction back in place of its transaction manager"),
	)
	return c
}

func transactionListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "List prepared transactions, and those that operators ended", Args: cobra.NoArgs,
		Long: `Lists the transactions that are prepared, the oldest first. One that an operator ended
stays in the list until its transaction manager has been told.`,
	}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		return l.show(c, func() (any, func(io.Writer) error, error) {
			list := []console.Transaction{}
			err := l.api(c.Context(), http.MethodGet, []string{"transactions"}, nil, nil, &list)
			return list, func(out io.Writer) error { return printTransactions(out, list) }, err
		})
	}
	return c
}

func printTransactions(out io.Writer, list []console.Transaction) error {
	var rows [][]string
	for _, t := range list {
		rows = append(rows, []string{t.Name, time.Since(t.Since).Round(time.Second).String(), strconv.Itoa(t.Sends), strconv.Itoa(t.Removes), cmp.Or(t.State, "prepared")})
	}
	return printTable(out, []string{"TRANSACTION", "AGE", "SENDS", "REMOVES", "STATE"}, rows, nil)
}

func transactionEndCommand(do, done, short string) *cobra.Command {
	c := &cobra.Command{
		Use: do + " TRANSACTION", Short: short, Args: cobra.ExactArgs(1),
		Long: short + ".\nTRANSACTION is the name that 'transaction list' shows. The transaction manager is told\nof the decision when it asks for the transaction.",
	}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := s.api(c.Context(), http.MethodPost, []string{"transactions", args[0], do}, nil, nil, nil); err != nil {
			return err
		}
		return printResult(c, "%s %s", done, args[0])
	}
	return c
}
