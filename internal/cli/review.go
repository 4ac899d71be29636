package cli

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

// A review sends the request of a command that takes messages away; see master.Review.
type review struct {
	*sockets
	dryRun, force bool
	endsHistory   bool // force has that effect too
}

// reviewOf adds --dry-run to a command, and --force if the request can be forced.
func reviewOf(c *cobra.Command, forcible bool) *review {
	r := &review{sockets: socketsOf(c)}
	c.Flags().BoolVar(&r.dryRun, "dry-run", false, "check the request and count its messages, but change nothing")
	if forcible {
		c.Flags().BoolVar(&r.force, "force", false, "also change an internal queue, and destroy messages that the bin cannot keep")
	}
	return r
}

// removalOf is reviewOf for a command that removes the messages of a destination.
func removalOf(c *cobra.Command) *review {
	r := reviewOf(c, false)
	r.endsHistory = true
	c.Flags().BoolVar(&r.force, "force", false, "also erase the consumed messages, change an internal queue, and destroy messages that the bin cannot keep")
	return r
}

// A request is a change that a review sends to the API.
type request struct {
	method string
	path   []string
	query  url.Values
	body   any
}

// run sends a request, or prints its preview. It adds the counts and the bin entries of the response to result, and calls
// describe, which completes result and returns its text. It does so too if the request has failed after some messages.
func (r *review) run(c *cobra.Command, q request, result *change, describe func() string) error {
	query := url.Values{}
	if maps.Copy(query, q.query); r.force {
		query.Set("force", "true")
	}
	if r.dryRun {
		return r.preview(c, q, query)
	}
	var done *api.Removal // stays nil if the response has no body
	err := r.api(c.Context(), q.method, q.path, query, q.body, &done)
	if refusal, refused := errors.AsType[*console.Refusal](err); refused {
		_ = json.Unmarshal(refusal.Done, &done) // most refusals have no result
	}
	if err != nil && done == nil {
		return err
	}
	if done != nil {
		result.Change, result.Bin, result.undoing = &done.Change, done.Bin, undoRemoval(c, done)
		result.HistoryEffect = done.HistoryEffect
	}
	if err != nil && done.Done+done.Consumed == 0 {
		setResult(c.Context(), result)
		return err
	}
	return errors.Join(err, presentChange(c, result, "%s%s", describe(), r.describeHistory(&result.HistoryEffect)))
}

// describeHistory returns the end of the description of a forced removal.
func (r *review) describeHistory(h *api.HistoryEffect) string {
	switch {
	case !r.force || !r.endsHistory:
		return ""
	case h.Consumed > 0:
		return "; erased " + plural(h.Consumed, "consumed message")
	case h.HistoryEnded:
		return "; ended the history of the selected messages"
	case h.HistoryStays != "":
		return "; the history stays, because " + h.HistoryStays
	}
	return "; the history stays"
}

func (r *review) preview(c *cobra.Command, q request, query url.Values) error {
	var p api.Preview
	if err := r.api(c.Context(), q.method, append([]string{"preview"}, q.path...), query, q.body, &p); err != nil {
		return err
	}
	if err := presentf(c, p, "dry run: %s", p); err != nil || p.Expected.Busy+p.Expected.Left == 0 {
		return err
	}
	return printedError{p.String(), 1}
}

// confirmTarget asks a user at a terminal before a move or copy creates a queue, whose name may be mistyped.
func (r *review) confirmTarget(c *cobra.Command, path []string, sel api.Selection) error {
	if in, ok := c.InOrStdin().(*os.File); !ok || !isTerminal(in) || r.dryRun {
		return nil
	}
	var p api.Preview
	sel.Most = 1
	_ = r.api(c.Context(), http.MethodPost, append([]string{"preview"}, path...), nil, sel, &p) // the request itself reports the error
	if p.Creates == "" {
		return nil
	}
	return confirmation{p.Creates + " does not exist.", "Create", p.Creates}.ask(c.Context(), c.InOrStdin(), c.ErrOrStderr())
}

// undoRemoval returns the commands that restore the bin entries of a removal.
func undoRemoval(c *cobra.Command, done *api.Removal) undoing {
	var commands []string
	for _, id := range done.Bin {
		commands = append(commands, undoWith(c, "bin restore", []string{id}).Undo)
	}
	return undoing{strings.Join(commands, " && "), done.Permanent || done.HistoryEnded || done.Consumed > 0}
}

// messages formats the number of messages that a change has processed. A response without a body has no number.
func (ch *change) messages() string {
	if ch.Change == nil {
		return "all messages"
	}
	return plural(ch.Done, "message")
}

// isEmpty reports whether a change is known to have processed no message.
func (ch *change) isEmpty() bool { return ch.Change != nil && ch.Done == 0 }
