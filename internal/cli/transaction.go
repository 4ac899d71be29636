package cli

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

func transactionCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "transaction", Short: "List, commit or roll back prepared XA transactions",
		Long: `A prepared XA transaction waits for the decision of its transaction manager, without a time
limit and across failovers. The messages that it consumes stay locked until then.

Commit or roll back a transaction yourself only if its transaction manager will never do so.
Before a rollback, close the Java consumer that received its messages. That consumer would not learn of the rollback.
The transaction manager may have made the opposite decision for the transaction's other resources.`,
	}
	c.AddCommand(
		transactionListCommand(),
		transactionEndCommand("commit", "committed", "Commit a prepared transaction without its transaction manager"),
		transactionEndCommand("rollback", "rolled back", "Roll back a prepared transaction without its transaction manager"),
	)
	return c
}

func transactionListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "List prepared transactions, and transactions that an operator has completed", Args: cobra.NoArgs,
		Long: `Lists the prepared transactions, oldest first. A transaction that an operator has committed or
rolled back stays in the list until its transaction manager has received the outcome.`,
	}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		return l.show(c, l.resource[[]console.Transaction](nil, "transactions"), transactionTable.print)
	}
	return c
}

var transactionTable = table[console.Transaction]{
	headings: []string{"TRANSACTION", "AGE", "SENDS", "REMOVES", "STATE"},
	row: func(t console.Transaction) []string {
		return []string{t.Name, time.Since(t.Since).Round(time.Second).String(), strconv.Itoa(t.Sends), strconv.Itoa(t.Removes), cmp.Or(t.State, "prepared")}
	},
}

func transactionEndCommand(do, done, short string) *cobra.Command {
	c := &cobra.Command{
		Use: do + " TRANSACTION", Short: short, Args: cobra.ExactArgs(1),
		Long: short + ".\nTRANSACTION is the name that 'quorate transaction list' shows. The broker reports the outcome\nto the transaction manager when it next asks for the transaction.",
	}
	s := reviewOf(c, false)
	c.RunE = func(c *cobra.Command, args []string) error {
		var list []console.Transaction
		if _, err := s.lookUp(c.Context(), []string{"transactions"}, nil, &list); err != nil {
			return err
		}
		var t console.Transaction
		if i := slices.IndexFunc(list, func(t console.Transaction) bool { return t.Name == args[0] }); i >= 0 {
			t = list[i]
		}
		result := &change{ID: args[0]}
		return s.run(c, request{method: http.MethodPost, path: []string{"transactions", args[0], do}}, result, func() string {
			result.Change, result.undoing = &api.Change{Done: t.Sends + t.Removes}, permanent
			return fmt.Sprintf("%s %s, which had sent %s and consumed %d", done, args[0], plural(t.Sends, "message"), t.Removes)
		})
	}
	return c
}
