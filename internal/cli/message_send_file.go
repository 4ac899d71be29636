package cli

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	batchBytes = 1 << 20                // a batch is full at this size; a larger message has a batch of its own
	batchDelay = 100 * time.Millisecond // a batch waits this long for more messages from a pipe
)

// A fileSend is one run of "message send --file". It numbers the messages of its input from 1, and the broker drops
// a number that it has stored for the same producer. A batch can therefore be repeated, also by a run that resumes this one.
type fileSend struct {
	*sockets
	command    *cobra.Command
	kind, name string // of the destination
	ttl        *int64 // milliseconds; nil keeps the expiry of each message
	limits     broker.SizeLimits

	producer string
	resumed  int // messages that earlier runs have sent
	sent     int // confirmed messages, including resumed
	doubtful int // further messages that may have been sent
	batch    pendingBatch
}

// A pendingBatch is the JSON array of the next request, without its closing bracket.
type pendingBatch struct {
	json   []byte
	lines  []int // of each message
	values int   // of JSON
}

func (f *fileSend) run(file, resume string) error {
	if err := f.resume(resume); err != nil {
		return err
	}
	in := f.command.InOrStdin()
	if file != "-" {
		opened, err := os.Open(file)
		if err != nil {
			return err
		}
		defer opened.Close()
		in = opened
	} else {
		file = "standard input"
	}
	if err := f.reachable(f.command.Context()); err != nil {
		return err
	}
	err := throughFailover(f.command.Context(), f.command.ErrOrStderr(), func() (err error) {
		f.limits, err = f.sizeLimits(f.command.Context())
		return err
	})
	if err == nil {
		err = f.sendAll(in)
	}
	result := sentFile{change: change{To: f.kind + "://" + f.name, Change: &api.Change{Done: f.sent - f.resumed}}, Doubtful: f.doubtful}
	result.Permanent = result.Done+f.doubtful > 0
	if setResult(f.command.Context(), &result); err != nil {
		result.Resume = f.resumeToken()
		return fmt.Errorf("%s: %w; %s", file, err, f.progress())
	}
	if f.sent == 0 {
		fmt.Fprintln(f.command.ErrOrStderr(), printable("quorate: "+file+" has no messages"))
	}
	return presentChange(f.command, result, "%d sent to %s", result.Done, result.To)
}

// A sentFile is the result of a fileSend.
type sentFile struct {
	change
	Doubtful int    `json:"doubtful,omitempty"`
	Resume   string `json:"resume,omitempty"` // the value of --resume after a failure
}

func (f *fileSend) resumeToken() string { return fmt.Sprintf("%d-%s", f.sent, f.producer) }

// resume takes the producer and its progress from the value of --resume, which may be empty.
func (f *fileSend) resume(token string) (err error) {
	if token == "" {
		f.producer = rand.Text()[:16]
		return nil
	}
	count, producer, _ := strings.Cut(token, "-")
	if f.resumed, err = strconv.Atoi(count); err != nil || producer == "" {
		return usagef("--resume %s: expected the value that the failed command has printed", token)
	}
	f.producer, f.sent = producer, f.resumed
	return nil
}

// progress says what was sent before a failure, and how to continue.
func (f *fileSend) progress() string {
	if f.sent+f.doubtful == 0 {
		return "nothing was sent"
	}
	text := fmt.Sprintf("the first %d messages were sent", f.sent)
	if f.doubtful > 0 {
		text += fmt.Sprintf(", and perhaps some of the next %d", f.doubtful)
	}
	return fmt.Sprintf("%s: to send the rest without duplicates, repeat the command with --resume %s", text, f.resumeToken())
}

// sendAll sends the messages of in. It checks all of them first if it can read them twice.
func (f *fileSend) sendAll(in io.Reader) error {
	rewind := rewinder(in)
	if rewind != nil {
		if err := errors.Join(f.each(in, f.check), rewind()); err != nil {
			return err
		}
	}
	ctx, stop := signal.NotifyContext(f.command.Context(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if rewind == nil {
		return f.sendStream(ctx, in)
	}
	if err := f.each(in, func(r messagejson.Record) error { return f.add(ctx, r) }); err != nil {
		return err
	}
	return f.flush(ctx)
}

// sendStream checks and sends each message of a pipe or a terminal as it comes.
func (f *fileSend) sendStream(ctx context.Context, in io.Reader) error {
	slow := &slowInput{ctx: ctx, in: in, ticks: time.Tick(batchDelay), tick: func() error { return f.flush(ctx) }}
	err := f.each(slow, func(r messagejson.Record) error {
		if err := f.check(r); err != nil {
			return err
		}
		return f.add(ctx, r)
	})
	if err != nil {
		return cmp.Or(slow.err, err)
	}
	return f.flush(ctx)
}

// rewinder returns a function that returns a regular file to its current position, and nil for other input.
func rewinder(in io.Reader) func() error {
	file, isFile := in.(*os.File)
	if !isFile {
		return nil
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	start, err := file.Seek(0, io.SeekCurrent)
	return func() error {
		if err == nil {
			_, err = file.Seek(start, io.SeekStart)
		}
		return err
	}
}

// each calls fn with the messages of in that no earlier run has sent.
func (f *fileSend) each(in io.Reader, fn func(messagejson.Record) error) error {
	records := messagejson.NewReader(bufio.NewReaderSize(in, batchBytes), api.MaxMessageJSON(f.limits.Body)-len("[]"))
	for n := 0; ; n++ {
		switch r, err := records.Next(); {
		case err == io.EOF && n < f.resumed:
			return fmt.Errorf("the input has only %d messages, so it is not the one that --resume continues", n)
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case n >= f.resumed:
			if err := fn(r); err != nil {
				return err
			}
		}
	}
}

// check returns the error with which the node would refuse the form or the size of a message.
func (f *fileSend) check(r messagejson.Record) error {
	switch err := f.refusal(r); {
	case errors.Is(err, messagejson.ErrExpired):
		return fmt.Errorf("line %d: %w with --ttl", r.Line, err)
	case err != nil:
		return fmt.Errorf("line %d: %w", r.Line, err)
	}
	return nil
}

func (f *fileSend) refusal(r messagejson.Record) error {
	if _, err := countValues(r); err != nil {
		return err
	}
	n, err := r.Parse()
	if err != nil {
		return err
	}
	n.TimeToLive = cmp.Or(f.ttl, n.TimeToLive)
	m, err := n.Decode(time.Now(), "")
	if err != nil {
		return err
	}
	m.Destination = message.Destination{Kind: message.Queue, Name: f.name}
	if size := len(m.AppendHeader(nil)); m.Persistent && size > store.MaxHeader {
		return fmt.Errorf("the headers and properties have %d bytes, and the limit for a persistent message is %d", size, store.MaxHeader)
	}
	return f.limits.Check(m)
}

// countValues returns the number of JSON values that a message adds to a batch.
func countValues(r messagejson.Record) (int, error) {
	c := model.JSONCounter{Values: 1}
	err := c.Add(r.JSON)
	return c.Values, err
}

// add appends a message to the batch. If the batch is full, add sends it first.
func (f *fileSend) add(ctx context.Context, r messagejson.Record) error {
	b := &f.batch
	values, err := countValues(r)
	if err != nil { // the file has changed since its check
		return fmt.Errorf("line %d: %w", r.Line, err)
	}
	if len(b.lines) == api.MaxBatch || len(b.json)+len(r.JSON) > batchBytes || b.values+values > model.MaxJSONValues {
		if err := f.flush(ctx); err != nil {
			return err
		}
	}
	separator := byte(',')
	if len(b.lines) == 0 {
		separator = '['
	}
	b.json, b.lines, b.values = append(append(b.json, separator), r.JSON...), append(b.lines, r.Line), b.values+values
	return nil
}

// flush sends the batch, and repeats it after a failover.
func (f *fileSend) flush(ctx context.Context) error {
	b := f.batch
	if len(b.lines) == 0 {
		return nil
	}
	f.batch = pendingBatch{}
	query := url.Values{"producer": {f.producer}, "first": {strconv.Itoa(f.sent + 1)}}
	if f.ttl != nil {
		query.Set("timeToLiveMillis", strconv.FormatInt(*f.ttl, 10))
	}
	body, confirmed, unknown := json.RawMessage(append(b.json, ']')), 0, false
	err := throughFailover(ctx, f.command.ErrOrStderr(), func() error {
		var result api.SentBatch
		err := f.api(ctx, http.MethodPost, []string{f.kind + "s", f.name, "batch"}, query, body, &result)
		if refusal, ok := errors.AsType[*console.Refusal](err); ok && refusal.Done != nil {
			unknown = unknown || json.Unmarshal(refusal.Done, &result) != nil
		}
		confirmed, unknown = max(confirmed, result.Sent), unknown || isTransient(err)
		return err
	})
	if f.sent += confirmed; confirmed == len(b.lines) {
		return nil
	}
	if unknown {
		f.doubtful = len(b.lines) - confirmed
	}
	if ctx.Err() != nil {
		err = errInterrupted
	}
	return fmt.Errorf("line %d: %w", b.lines[confirmed], err)
}

var errInterrupted = errors.New("interrupted")

// A slowInput reads from a pipe or a terminal. It calls tick while it waits for data, and ends when ctx does.
type slowInput struct {
	ctx    context.Context
	in     io.Reader
	ticks  <-chan time.Time
	tick   func() error
	buffer []byte
	err    error // the read that was running at this error still owns buffer
}

// Read implements io.Reader.
func (s *slowInput) Read(p []byte) (int, error) {
	type result struct {
		n   int
		err error
	}
	if s.err != nil {
		return 0, s.err
	}
	if len(s.buffer) < len(p) {
		s.buffer = make([]byte, len(p))
	}
	done, buffer := make(chan result, 1), s.buffer[:len(p)]
	go func() { // nothing can interrupt a read of standard input, so the last one may end with the process
		n, err := s.in.Read(buffer)
		done <- result{n, err}
	}()
	for s.err == nil {
		select {
		case r := <-done:
			return copy(p, buffer[:r.n]), r.err
		case <-s.ticks:
			s.err = s.tick()
		case <-s.ctx.Done():
			s.err = errInterrupted
		}
	}
	return 0, s.err
}
