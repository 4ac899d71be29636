package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/model"
)

func messageExportCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "export QUEUE", Short: "Print the messages of a queue as JSON lines without consuming them", Args: cobra.ExactArgs(1),
		Long: `Prints the pending messages of a queue in order, one on each line, with all headers, types and
bodies. You can edit the lines, and send them with "message send --file". The export leaves out
messages that arrive while it runs. The exit status is 1 if it lacks a damaged message.

With --from or --until, it prints consumed messages instead, and a gap in the history fails it.

` + wildcardHelp + "\n\n" + timesHelp,
		Example: "  quorate message export ActiveMQ.DLQ --selector \"region = 1\" > failed.jsonl\n  quorate message export orders --from 2h > consumed.jsonl",
	}
	s := socketsOf(c)
	filter, consumed := filterOf(c, "export"), pastPeriodOf(c, "export")
	var most int
	numberVar(c.Flags(), &most, "count", 0, "maximum number of messages to export; 0 exports all")
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf("queue", args[0])
		if err != nil {
			return err
		}
		if most < 0 {
			return usagef("--count must not be negative")
		}
		query := filter.Query()
		if *consumed == (pastPeriod{}) {
			return s.export(c, []string{"queues", name, "messages"}, query, most)
		}
		if err := consumed.addTo(query, c.ErrOrStderr()); err != nil {
			return err
		}
		return s.export(c, []string{"queues", name, "consumed"}, query, most)
	}
	return c
}

// An exportPage is a page of messages whose items stay encoded.
type exportPage struct {
	api.Messages
	Items []json.RawMessage `json:"items"`
}

// export prints the items of a route that returns api.Messages, one page at a time. most is a limit, or 0.
func (s *sockets) export(c *cobra.Command, path []string, query url.Values, most int) error {
	out, exported := bufio.NewWriterSize(streamOf(c), 64<<10), 0
	if err := s.reachable(c.Context()); err != nil {
		return err
	}
	var omitted api.Messages
	query.Set("whole", "true")
	for more := true; more; {
		query.Set("limit", strconv.Itoa(min(model.LongestPage, cmp.Or(max(most-exported, 0), model.LongestPage))))
		var page exportPage
		err := throughFailover(c.Context(), c.ErrOrStderr(), func() error {
			page = exportPage{}
			return s.api(c.Context(), http.MethodGet, path, query, nil, &page)
		})
		switch {
		case err != nil && exported > 0:
			return fmt.Errorf("the export is incomplete after %d messages: %w", exported, err)
		case err != nil:
			return err
		}
		for _, item := range page.Items {
			writeJSONLine(out, item)
		}
		if err := out.Flush(); err != nil {
			return err
		}
		exported += len(page.Items)
		omitted.AddOmissions(&page.Messages)
		query.Set("after", page.Next)
		query.Set("upTo", cmp.Or(query.Get("upTo"), page.UpTo))
		more = page.Next != "" && (most == 0 || exported < most)
	}
	fmt.Fprintf(c.ErrOrStderr(), "quorate: messages exported: %d\n", exported)
	return omitted.Omissions()
}

// writeJSONLine writes JSON text that is safe for a terminal, and a newline. out keeps the first error for its Flush.
func writeJSONLine(out *bufio.Writer, text []byte) {
	if slices.ContainsFunc(controlPrefixes, func(first byte) bool { return bytes.IndexByte(text, first) >= 0 }) {
		_, _ = out.WriteString(escapeJSONControls(string(text)))
	} else {
		_, _ = out.Write(text)
	}
	_ = out.WriteByte('\n')
}

// controlPrefixes are the first bytes of the terminal controls that JSON need not escape.
var controlPrefixes = []byte{0x7f, 0xc2, 0xd8, 0xe2}
