package cli

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console/api"
)

// tapSilence is the time without a line after which a tap looks for another master.
const tapSilence = 3 * api.TapHeartbeat

func queueTapCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "tap NAME", Short: "Print the messages of a queue as they arrive, without consuming them", Args: cobra.ExactArgs(1),
		Long: `Prints each message that enters a queue, until Ctrl-C. A line has the send time, the message id,
the size and the start of the body. With --json, it has the whole message as in "message export".

A tap never slows the queue. If the output is too slow, the tap skips messages and says how many.
It continues after a failover, but misses the messages that arrive before it has reconnected.`,
	}
	t := tap{sockets: socketsOf(c)}
	c.Flags().StringVar(&t.selector, "selector", "", "print only messages that match this selector, such as \"region = 1\"")
	numberVar(c.Flags(), &t.most, "count", 0, "stop after this number of messages; 0 means no limit")
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if t.queue, err = nameOf("queue", args[0]); err != nil {
			return err
		}
		if t.most < 0 {
			return usagef("--count must not be negative")
		}
		ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		defer context.AfterFunc(ctx, stop)() // the next signal ends a command whose output is blocked
		t.out, t.notes, t.json = bufio.NewWriterSize(streamOf(c), 64<<10), c.ErrOrStderr(), wantsJSON(ctx)
		return t.run(ctx)
	}
	return c
}

// A tap is one run of "queue tap".
type tap struct {
	*sockets
	queue, selector string
	json            bool
	most            int
	out             *bufio.Writer // keeps its first error
	notes           io.Writer

	opened, connected bool // ever, and now
	printed, skipped  int
}

func (t *tap) run(ctx context.Context) error {
	for {
		err := t.follow(ctx)
		if failed := t.out.Flush(); failed != nil {
			return failed
		}
		switch {
		case err == nil, ctx.Err() != nil:
			t.note("messages printed: %d, skipped: %d", t.printed, t.skipped)
			return nil
		case !t.opened, !isTransient(err):
			return err
		case t.connected:
			t.note("the tap has lost the master, and misses messages until it has reconnected: %v", err)
		}
		t.connected = false
		_ = timing.Sleep(ctx, failoverRetry) // the next attempt sees the end of ctx
	}
}

// follow prints the events of one master. It returns nil if it has printed enough messages.
func (t *tap) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var stream io.ReadCloser
	if err := t.api(ctx, http.MethodGet, []string{"queues", t.queue, "tap"}, url.Values{"selector": {t.selector}}, nil, &stream); err != nil {
		return err
	}
	defer stream.Close()
	events := json.NewDecoder(bufio.NewReaderSize(readerFunc(func(p []byte) (int, error) {
		if err := t.out.Flush(); err != nil {
			return 0, err
		}
		defer time.AfterFunc(tapSilence, func() { cancel(errors.New("the master is silent")) }).Stop()
		return stream.Read(p)
	}), 64<<10))
	for t.most == 0 || t.printed < t.most {
		var e tapEvent
		if err := events.Decode(&e); err != nil {
			return cmp.Or(context.Cause(ctx), fmt.Errorf("the connection has ended: %w", err))
		}
		if err := t.show(&e); err != nil {
			return err
		}
	}
	return nil
}

// A tapEvent is an api.TapEvent whose message stays encoded.
type tapEvent struct {
	api.TapEvent
	Message json.RawMessage `json:"message"`
}

func (t *tap) show(e *tapEvent) error {
	switch {
	case e.Message != nil:
		t.printed++
		return t.print(e.Message)
	case e.Error != "":
		return errors.New(e.Error)
	case e.Skipped > 0:
		t.skipped += e.Skipped
		t.note("skipped %d messages, because they arrived faster than the tap could print them", e.Skipped)
	case t.connected: // a heartbeat
	case t.opened:
		t.note("the tap continues on the master %s", e.Master)
	case e.Missing:
		t.note("tapping queue://%s, which does not exist yet", t.queue)
	default:
		t.note("tapping queue://%s", t.queue)
	}
	t.opened, t.connected = true, true
	return nil
}

func (t *tap) print(encoded []byte) error {
	if t.json {
		writeJSONLine(t.out, encoded)
		return nil
	}
	var m api.Message
	if err := json.Unmarshal(encoded, &m); err != nil {
		return err
	}
	sent := "-"
	if m.Sent != nil {
		sent = m.Sent.Local().Format(time.DateTime + ".000")
	}
	_, err := fmt.Fprintln(t.out, printable(fmt.Sprintf("%s  %s  %s  %s", sent, m.ID, size(int64(m.Size)), cmp.Or(shortText(m.Body.Text), m.Body.Kind))))
	return err
}

// note prints a line to standard error, after the messages that precede it.
func (t *tap) note(format string, args ...any) {
	_ = t.out.Flush() // run returns the error
	fmt.Fprintln(t.notes, printable("quorate: "+fmt.Sprintf(format, args...)))
}

type readerFunc func([]byte) (int, error)

// Read implements io.Reader.
func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
