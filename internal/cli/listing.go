package cli

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/timing"
)

// A listing is a command that prints a table or JSON, either once or repeatedly with --watch.
type listing struct {
	*sockets
	watch time.Duration
}

func listingOf(c *cobra.Command) *listing {
	l := &listing{sockets: socketsOf(c)}
	periodVar(c.Flags(), &l.watch, "watch", 0, "refresh at this interval until Ctrl-C")
	c.Flags().Lookup("watch").NoOptDefVal = "2s"
	return l
}

// show calls fetch, and prints the result as JSON or with text. With --watch, only an error of the
// first call is fatal, so the command keeps running during a failover.
func (l *listing) show[T any](c *cobra.Command, fetch fetcher[T], text func(io.Writer, T) error) error {
	out, streams := c.OutOrStdout(), wantsJSON(c.Context()) && l.watch > 0
	if streams {
		out = streamOf(c)
	}
	for first := true; ; first = false {
		v, err := fetch(c.Context())
		if err != nil && first {
			return err
		}
		if l.watch > 0 && !streams && bool(paintFor(out)) {
			fmt.Fprint(out, "\x1b[H\x1b[2J")
		}
		switch {
		case c.Context().Err() != nil:
			return nil
		case err != nil:
			_, err = fmt.Fprintln(c.ErrOrStderr(), printable(err.Error()))
		case streams:
			err = printJSONLine(out, v)
		default:
			err = present(c, v, func(out io.Writer) error { return text(out, v) })
		}
		if err != nil || l.watch <= 0 {
			return err
		}
		if timing.Sleep(c.Context(), l.watch) != nil {
			return nil
		}
	}
}

// A table describes the columns in which a listing prints its items.
type table[T any] struct {
	headings []string
	row      func(T) []string // returns a cell for each heading

	// optional has the columns that are printed only if an item needs them, by heading.
	optional map[string]func(T) bool
}

// print prints a row for each item.
func (t table[T]) print(out io.Writer, items []T) error {
	lines := [][]string{slices.Clone(t.headings)}
	for _, item := range items {
		lines = append(lines, t.row(item))
	}
	for column, heading := range slices.Backward(t.headings) {
		if needs := t.optional[heading]; needs != nil && !slices.ContainsFunc(items, needs) {
			for i, line := range lines {
				lines[i] = slices.Delete(line, column, column+1)
			}
		}
	}
	return printTable(out, lines[0], lines[1:], nil)
}
