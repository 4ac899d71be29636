package cli

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

const balanceHelp = `Shows the message balance: enqueued = pending + the sum of all exits by reason.
The counts start when a node becomes master. They are not read at one instant, so
"unaccounted" may differ from 0 for a moment while messages move.`

// showCommand returns the command that shows the balance of a queue or a topic.
func showCommand(kind string) *cobra.Command {
	c := &cobra.Command{Use: "show NAME", Short: "Show the message balance of a " + kind, Long: balanceHelp, Args: cobra.ExactArgs(1)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf(kind, args[0])
		if err != nil {
			return err
		}
		return l.show(c, l.resource[api.Destination](nil, kind+"s", name), func(out io.Writer, d api.Destination) error {
			return printBalance(out, d.Balance)
		})
	}
	return c
}

func subscriptionShowCommand() *cobra.Command {
	c := &cobra.Command{Use: "show CLIENT NAME", Short: "Show the message balance of a durable subscription", Long: balanceHelp, Args: cobra.ExactArgs(2)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		fetch := l.resource[api.Subscription](url.Values{"client": {args[0]}, "name": {args[1]}}, "subscription")
		return l.show(c, fetch, func(out io.Writer, s api.Subscription) error { return printBalance(out, s.Balance) })
	}
	return c
}

func printBalance(out io.Writer, b *console.Balance) error {
	if b == nil {
		return errors.New("the answer of the master has no message balance")
	}
	rows := [][]string{
		{"enqueued", count(b.Enqueued), fmt.Sprintf("Includes %d that were pending at the last change of master.", b.Recovered)},
		{"pending", count(b.Pending), "Waiting for a consumer or for an acknowledgement."},
	}
	rows = append(rows, reasonRows("exit: ", b.Exits)...)
	rows = append(rows, []string{"unaccounted", strconv.FormatInt(b.Unaccounted, 10), "Enqueued minus pending and all exits. It is 0 while no message moves."})
	rows = append(rows, reasonRows("not enqueued: ", b.NotEnqueued)...)
	return printTable(out, []string{"BALANCE", "MESSAGES", "MEANING"}, rows, nil)
}

// reasonRows returns a row for each reason, including reasons that only a later version knows.
func reasonRows(prefix string, counts map[string]uint64) (rows [][]string) {
	descriptions := map[string]string{}
	for r := range ledger.Reasons() {
		descriptions[r.String()] = r.Description()
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		rows = append(rows, []string{prefix + name, count(counts[name]), descriptions[name]})
	}
	return rows
}

// unusualCounts formats the counts of all message outcomes except "acknowledged" for a table row,
// such as "purged=3 rejected=1".
func unusualCounts(b *console.Balance) string {
	if b == nil {
		return ""
	}
	var parts []string
	for _, counts := range []map[string]uint64{b.Exits, b.NotEnqueued} {
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			if name != ledger.Acknowledged.String() {
				parts = append(parts, name+"="+count(counts[name]))
			}
		}
	}
	return joined(" ", parts...)
}
