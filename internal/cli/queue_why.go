package cli

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/model"
)

func queueWhyCommand() *cobra.Command {
	c := &cobra.Command{Use: "why NAME", Short: "Explain why the messages of a queue are not being consumed, and suggest a fix", Args: cobra.ExactArgs(1)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf("queue", args[0])
		if err != nil {
			return err
		}
		return l.show(c, l.resource[[]model.Reason](nil, "queues", name, "why"), printReasons)
	}
	return c
}

func printReasons(out io.Writer, reasons []model.Reason) error {
	paint := paintFor(out)
	for _, r := range reasons {
		if _, err := fmt.Fprintln(out, paint.colour(bold, printable(r.Text))); err != nil {
			return err
		}
		for _, e := range r.Evidence {
			fmt.Fprintln(out, "  "+printable(e))
		}
		if r.Remedy != "" {
			fmt.Fprintln(out, "  suggestion: "+printable(r.Remedy))
		}
	}
	return nil
}
