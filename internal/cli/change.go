package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message/spelling"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A change is the result of a command that changes the cluster: its target, its count, and how to undo it.
type change struct {
	Queue        string `json:"queue,omitempty"`
	Topic        string `json:"topic,omitempty"`
	Client       string `json:"client,omitempty"`
	Subscription string `json:"subscription,omitempty"`
	ID           string `json:"id,omitempty"` // of a message, job, connection, transaction or bin entry
	Node         string `json:"node,omitempty"`
	To           string `json:"to,omitempty"` // the destination that has received the messages

	*api.Change          // nil if the command counts nothing
	Bin         []string `json:"bin,omitempty"`
	api.HistoryEffect
	undoing
}

// An undoing says how to undo a change. Neither field is set if nothing has changed.
type undoing struct {
	Undo      string `json:"undo,omitempty"` // a command line for a shell
	Permanent bool   `json:"permanent"`      // no command undoes the change
}

var permanent = undoing{Permanent: true}

// note returns the line that follows the description of a change, or "".
func (u undoing) note() string {
	switch {
	case u.Permanent && u.Undo != "":
		return "some messages were destroyed; to get the others back: " + u.Undo + "\n"
	case u.Permanent:
		return "this cannot be undone\n"
	case u.Undo != "":
		return "to undo: " + u.Undo + "\n"
	}
	return ""
}

// changeOf returns a change of the queue or topic with this name.
func changeOf(kind, name string) *change {
	if kind == "topic" {
		return &change{Topic: name}
	}
	return &change{Queue: name}
}

// presentChange is presentf for a result that embeds an undoing.
func presentChange(c *cobra.Command, result interface{ note() string }, format string, args ...any) error {
	return present(c, result, func(out io.Writer) error {
		_, err := fmt.Fprintf(out, "%s\n%s", printable(fmt.Sprintf(format, args...)), result.note())
		return err
	})
}

// selectingFlags select the cluster of a command. They contain no secret.
var selectingFlags = []string{"config", "data", "url", "user", "password-file", "token-file", "ca-file"}

// undoWith returns the undoing by a command, such as "queue resume", for the cluster that c has changed. flags has pairs
// of a name and a value. A pair with an empty value is omitted.
func undoWith(c *cobra.Command, command string, args []string, flags ...string) undoing {
	var options []string
	add := func(name, value string) {
		if strings.HasPrefix(value, "-") {
			options = append(options, "--"+name+"="+shellWord(value))
		} else if value != "" {
			options = append(options, "--"+name, shellWord(value))
		}
	}
	for pair := range slices.Chunk(flags, 2) {
		add(pair[0], pair[1])
	}
	c.Flags().Visit(func(f *pflag.Flag) {
		if !slices.Contains(selectingFlags, f.Name) {
			return
		}
		values := []string{f.Value.String()}
		if list, repeatable := f.Value.(pflag.SliceValue); repeatable {
			values = list.GetSlice()
		}
		for _, value := range values {
			add(f.Name, value)
		}
	})
	var words []string
	for _, arg := range args {
		words = append(words, shellWord(arg))
	}
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = slices.Concat(options, []string{"--"}, words)
	} else {
		words = append(words, options...)
	}
	return undoing{Undo: strings.Join(append([]string{c.Root().Name(), command}, words...), " ")}
}

var plainWord = regexp.MustCompile(`^[\w@%+:,./-][\w@%+:,./=-]*$`)

// shellWord quotes a text for a shell. Clients choose names, so the result must be safe to print and to paste.
func shellWord(text string) string {
	switch {
	case plainWord.MatchString(text):
		return text
	case strings.ContainsFunc(text, isTerminalControl): // quotes in the sense of POSIX 2024
		var b strings.Builder
		for _, c := range []byte(text) {
			fmt.Fprintf(&b, `\x%02x`, c)
		}
		return "$'" + b.String() + "'"
	case strings.Contains(text, "'") && !strings.ContainsAny(text, "\"$`\\!"):
		return `"` + text + `"`
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// destinationArg returns the argument that names exactly this queue or topic.
func destinationArg(kind, name string) string {
	if prefix, rest := spelling.Split(name); prefix != "" || rest != name {
		return kind + "://" + name
	}
	return name
}

// lookUp fetches an item of the API before a change, and reports whether it has found it. A user who may not read the
// item can still change it.
func (s *sockets) lookUp(ctx context.Context, path []string, query url.Values, item any) (bool, error) {
	err := s.api(ctx, http.MethodGet, path, query, nil, item)
	if refusal, refused := errors.AsType[*console.Refusal](err); refused && (refusal.Status == http.StatusNotFound || refusal.Status == http.StatusForbidden) {
		return false, nil
	}
	return err == nil, err
}

// undoArrival returns the undoing of n messages that have entered a destination and match sel. The messages return to the
// queue back, or are removed if back is empty. There is no such command if it would take other messages.
func (s *sockets) undoArrival(c *cobra.Command, to string, sel api.Selection, n int, back string) undoing {
	kind, queue := spelling.Split(to)
	if n == 0 {
		return undoing{}
	}
	if wildcard.IsPattern(back) { // the messages may have come from several queues
		if exists, _ := s.lookUp(c.Context(), []string{"queues", back}, nil, nil); !exists {
			return permanent
		}
	}
	if kind != "queue" || !s.hasExactly(c.Context(), queue, sel, n) {
		return permanent
	}
	command, args := "message remove", []string{destinationArg(kind, queue)}
	if back != "" {
		command, args = "message move", append(args, destinationArg(kind, back))
	}
	if sel.All {
		command += " --all"
	}
	return undoWith(c, command, args, "id", sel.ID, "correlation-id", sel.CorrelationID, "selector", sel.Selector, "text", sel.Text,
		"count", strconv.Itoa(n)) // the count spares later arrivals
}

// hasExactly reports whether a queue is known to have n messages that match sel.
func (s *sockets) hasExactly(ctx context.Context, queue string, sel api.Selection, n int) bool {
	query, found := sel.Query(), 0
	for found <= n {
		var part api.Count
		if s.api(ctx, http.MethodGet, []string{"queues", queue, "count"}, query, nil, &part) != nil {
			return false
		}
		if found += part.Messages; part.Next == "" {
			break
		}
		query.Set("after", part.Next)
		query.Set("upTo", part.UpTo)
	}
	return found == n
}
