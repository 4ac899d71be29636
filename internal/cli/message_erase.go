package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message/spelling"
)

const eraseHelp = `

The messages go to the bin. With --force, the command also erases the matching messages in the
queue's history.

With --erase, it destroys the selected messages permanently, whether they are pending, in flight,
scheduled, dead, retained, in the bin or consumed. QUEUE then also stands for the topics with that
name, unless it begins with queue:// or topic://. The command prints the counts by destination and
state. The exit status is 1 if a message remains. It is safe to repeat, and needs the role admin.`

// erase runs "message remove --erase".
func (r *review) erase(c *cobra.Command, destination string, sel api.Selection) error {
	if sel.Most != 0 {
		return usagef("--erase destroys all selected messages: omit --count")
	}
	kind, name, err := r.target(c.Context(), destination)
	if err != nil {
		return err
	}
	if named, _ := spelling.Split(destination); named != "" {
		name = kind + "://" + name
	}
	path, query := []string{"erasures"}, url.Values{"force": {strconv.FormatBool(r.force)}}
	if r.dryRun {
		path = []string{"preview", "erasures"}
	}
	var done *api.Erasure
	err = r.api(c.Context(), http.MethodPost, path, query, api.NewErasure{Destination: name, Filter: sel.Filter, All: sel.All}, &done)
	if refusal, refused := errors.AsType[*console.Refusal](err); refused {
		_ = json.Unmarshal(refusal.Done, &done) // most refusals have no result
	}
	if done == nil {
		return err
	}
	if r.dryRun && len(done.Remaining) > 0 {
		err = errors.New("the erasure would be incomplete. " + strings.Join(done.Remaining, " "))
	}
	result := struct {
		*api.Erasure
		undoing
	}{done, undoing{Permanent: done.Done > 0 && !r.dryRun}}
	return errors.Join(err, present(c, result, func(out io.Writer) error {
		summary := "erased %s\n"
		if r.dryRun {
			summary = "dry run: would erase %s\n"
		}
		if len(done.Found) > 0 {
			if err := erasedTable.print(out, done.Found); err != nil {
				return err
			}
		}
		_, err := fmt.Fprintf(out, summary+result.note(), plural(done.Done, "message"))
		return err
	}))
}

var erasedTable = table[api.ErasedCount]{
	headings: []string{"DESTINATION", "STATE", "MESSAGES"},
	row: func(f api.ErasedCount) []string {
		return []string{originOf(api.Discard{Destination: f.Destination, Client: f.Client, Subscription: f.Subscription}), f.State, strconv.Itoa(f.Messages)}
	},
}
