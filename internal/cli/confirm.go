package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// A confirmation is the prompt of a destructive command. It reads "CONSEQUENCE ACTION TARGET? [yes/no]".
type confirmation struct {
	consequence string // sentences that describe the data loss
	action      string // an imperative that the target completes
	target      string // the node or directory
}

// errNotConfirmed is the failure of a command whose prompt was not answered with yes.
var errNotConfirmed = errors.New("nothing was changed")

// yesUsage describes the flag --yes.
const yesUsage = "do not ask for confirmation"

// addYesFlag adds the flag that skips a command's confirmation.
func addYesFlag(c *cobra.Command, yes *bool) { c.Flags().BoolVarP(yes, "yes", "y", false, yesUsage) }

// ask prints the prompt. It returns nil only if the answer is yes.
func (q confirmation) ask(ctx context.Context, in io.Reader, out io.Writer) error {
	fmt.Fprintf(out, "%s\n%s %s? [yes/no] ", printable(q.consequence), q.action, printable(q.target))
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(in).ReadString('\n') // an error leaves the prompt unanswered
		answer <- line
	}()
	select {
	case line := <-answer:
		if word := strings.ToLower(strings.TrimSpace(line)); word == "yes" || word == "y" {
			return nil
		}
		if line != "" {
			return errNotConfirmed
		}
		fmt.Fprintln(out)
		return fmt.Errorf("%w: the prompt was not answered; use --yes in scripts", errNotConfirmed)
	case <-ctx.Done():
		fmt.Fprintln(out)
		return fmt.Errorf("%w: %w", errNotConfirmed, ctx.Err())
	}
}
