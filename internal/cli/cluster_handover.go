package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/quorate/quorate/internal/console"
)

// A transferResult is the outcome of 'cluster transfer'.
type transferResult struct {
	From     string            `json:"from"`
	To       string            `json:"to"`
	Millis   int64             `json:"millis"`
	Handover *console.Handover `json:"handover"`
	undoing
}

func (r transferResult) print(out io.Writer) {
	fmt.Fprintf(out, "%s transferred leadership to %s in %v\n", r.From, r.To, time.Duration(r.Millis)*time.Millisecond)
	printHandover(out, r.Handover)
}

// printHandover prints what a planned transfer did with the non-persistent messages. h may be nil.
func printHandover(out io.Writer, h *console.Handover) {
	if h == nil {
		return
	}
	fmt.Fprintf(out, "passed on: %s, %s, %s\n", plural(int(h.Messages), "non-persistent message"),
		plural(h.Temporary, "temporary destination"), plural(h.Subscriptions, "non-durable subscription"))
	if h.Discarded > 0 {
		fmt.Fprintf(out, "discarded: %s (%s)\n", plural(int(h.Discarded), "message"), printable(h.Reason))
	} else if h.Lagging == "" && !h.NoQuorum && h.Unconfirmed == "" && h.Cut == 0 {
		fmt.Fprintln(out, "discarded: nothing")
	}
	for _, warning := range h.Warnings() {
		fmt.Fprintln(out, "warning:", printable(warning))
	}
}
