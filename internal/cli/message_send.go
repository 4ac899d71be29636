package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/message"
)

func messageSendCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "send DESTINATION [TEXT]", Short: "Send one message, or the messages of a file", Args: cobra.RangeArgs(1, 2),
		Long: `Sends one persistent message. DESTINATION is queue://NAME, topic://NAME, or the name of a queue.
If TEXT is omitted, the body is read from standard input. A body that is not UTF-8 is sent as bytes.

A property is a string, unless its name ends with a type: ` + strings.Join(messagejson.Types[1:], ", ") + `.

With --file, the command sends the output of "message export" or "message list --json" in order.
It checks a file before it sends anything, and continues after a failover without duplicates. If it
fails, it says what it has sent and how to continue.`,
		Example: "  quorate message send orders 'order 7' --property region:int=1 --property postcode=01234\n  quorate message send orders --file failed.jsonl",
	}
	s, f := socketsOf(c), c.Flags()
	properties := f.StringArray("property", nil, "message property as name=value or name:type=value; may be repeated")
	correlation := f.String("correlation-id", "", "JMSCorrelationID of the message")
	file := f.String("file", "", "send the JSON messages in this file; - is standard input")
	resume := f.String("resume", "", "continue a failed --file, with the value that its error names")
	var lifetime time.Duration
	periodVar(f, &lifetime, "ttl", 0, "time to live, which replaces the expiry in a file; 0 means that messages never expire")
	c.MarkFlagsMutuallyExclusive("file", "property")
	c.MarkFlagsMutuallyExclusive("file", "correlation-id")
	c.RunE = func(c *cobra.Command, args []string) error {
		var ttl *int64
		switch {
		case f.Changed("file") && len(args) > 1:
			return usagef("--file has the bodies: omit the TEXT")
		case f.Changed("resume") && !f.Changed("file"):
			return usagef("--resume needs --file")
		case lifetime < 0:
			return usagef("--ttl must not be negative")
		case f.Changed("ttl"):
			ttl = new((lifetime + time.Millisecond - 1).Milliseconds())
		}
		kind, name, err := s.target(c.Context(), args[0])
		if err != nil {
			return err
		}
		if strings.HasPrefix(kind, "temp-") {
			return usagef("%q is a %s: expected a queue or a topic", args[0], kind)
		}
		if f.Changed("file") {
			return (&fileSend{sockets: s, command: c, kind: kind, name: name, ttl: ttl}).run(*file, *resume)
		}
		m := api.NewMessage{TimeToLive: ttl}
		m.CorrelationID = *correlation
		if m.Properties, err = parseProperties(*properties); err != nil {
			return err
		}
		if err := s.readBody(c.Context(), &m, args[1:], c.InOrStdin()); err != nil {
			return err
		}
		var sent api.Sent
		if err := s.api(c.Context(), http.MethodPost, []string{kind + "s", name, "messages"}, nil, m, &sent); err != nil {
			return err
		}
		result := change{ID: sent.ID, To: kind + "://" + name, Change: &api.Change{Done: 1}, undoing: permanent}
		if kind == "queue" { // unless a consumer is faster
			result.undoing = undoWith(c, "message remove", []string{destinationArg(kind, name)}, "id", sent.ID)
		}
		if f, ok := c.ErrOrStderr().(*os.File); ok && isTerminal(f) { // a script reads the id alone
			return presentChange(c, result, "%s", sent.ID)
		}
		return presentf(c, result, "%s", sent.ID)
	}
	return c
}

// readBody sets the body of m to the argument, if there is one, or else to the input.
func (s *sockets) readBody(ctx context.Context, m *api.NewMessage, args []string, in io.Reader) (err error) {
	var body []byte
	if len(args) > 0 {
		body = []byte(args[0])
	} else if body, err = s.readAccepted(ctx, in); err != nil {
		return err
	}
	if utf8.Valid(body) {
		m.Text = string(body)
	} else {
		m.Base64 = body
	}
	return nil
}

// readAccepted reads a body, and stops as soon as the master would refuse its size.
func (s *sockets) readAccepted(ctx context.Context, in io.Reader) ([]byte, error) {
	limit, err := s.sizeLimits(ctx)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(in, int64(limit.Body)+1))
	if len(body) > limit.Body {
		return nil, fmt.Errorf("standard input has more than %d bytes, which is the limit for one message", limit.Body)
	}
	return body, err
}

// sizeLimits asks the master for its limits for one message. The restrictions of a console can hide them.
func (s *sockets) sizeLimits(ctx context.Context) (broker.SizeLimits, error) {
	var o api.Overview
	err := s.onMaster(ctx, func(node *console.Client) error {
		err := node.Ask(ctx, http.MethodGet, "/api/v1/overview", nil, &o)
		if o.Message = cmp.Or(o.Message, guessSizeLimits(node)); isTransient(err) {
			return err
		}
		return nil
	})
	return o.Message, err
}

// parseProperties parses the values of --property. A repeated name keeps its last value.
func parseProperties(flags []string) (messagejson.Values, error) {
	m := new(message.Message)
	for _, flag := range flags {
		name, text, ok := strings.Cut(flag, "=")
		if !ok {
			return nil, usagef("--property %s: expected name=value or name:type=value", flag)
		}
		if !utf8.ValidString(flag) {
			return nil, usagef("--property %q: must be UTF-8", flag)
		}
		kind := "string"
		if before, suffix, has := strings.CutLast(name, ":"); has && slices.Contains(messagejson.Types, suffix) {
			name, kind = before, suffix
		}
		value, err := messagejson.Typed(kind, text)
		if err != nil {
			return nil, usagef("--property %s: %v", flag, err)
		}
		m = m.With(name, value)
	}
	return m.Properties, nil
}
