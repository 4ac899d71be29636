package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/cli/drill"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// A producer holds the flags and the counters of the producer command.
type producer struct {
	*traffic
	size       int
	rate       float64
	persistent bool
	text       string
	empty      bool // --message was given with an empty text
	headers    []string
	window     int

	activeMQFlags
	textSize   int
	payloadURL string
	batch      int // messages per transaction; 0 means no transactions
	ttl        int // time to live in milliseconds; 0 means no expiry
	group      string

	confirmed     atomic.Uint64
	refused       atomic.Uint64
	firstErr      atomic.Pointer[error]
	mu            sync.Mutex
	clients       []*client.Client
	longestCommit time.Duration // of a whole transaction, without its pacing
}

func producerCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "producer",
		Short: "Send messages and count the confirmations",
		Long: `Sends messages and counts the broker's confirmations. After a failover, the command reconnects
and resends the unconfirmed messages, and the broker discards duplicates. It does not repeat
a commit with an unknown outcome. The reported gap is the longest time without a confirmation.

The options of ActiveMQ's producer command are accepted too, such as --brokerUrl,
--messageSize, --parallelThreads and --persistent false.`,
		Args: acceptBoolArg("persistent"),
	}
	p := &producer{traffic: trafficOf(c)}
	f := c.Flags()
	bytesVar(f, &p.size, "size", 1024, "size of each message body")
	f.Float64Var(&p.rate, "rate", 0, "messages per second for all threads together; 0 means no limit")
	f.BoolVar(&p.persistent, "persistent", true, "send persistent messages")
	f.StringVar(&p.text, "message", "", "send this text instead of --size bytes")
	f.StringArrayVar(&p.headers, "header", nil, "add the header `name:value`; may be repeated")
	numberVar(f, &p.window, "window", 1000, "maximum number of unconfirmed messages per connection")
	p.activeMQFlags.flags(f)
	bytesVar(f, &p.textSize, "textMessageSize", 0, "send a generated text of this length instead of --size bytes")
	f.StringVar(&p.payloadURL, "payloadUrl", "", "send the text in this file, given as a path or a file URL")
	numberVar(f, &p.batch, "transactionBatchSize", 0, "messages per transaction; 0 sends without transactions")
	numberVar(f, &p.ttl, "msgTTL", 0, "time to live in milliseconds; 0 means that messages never expire")
	f.StringVar(&p.group, "msgGroupID", "", "message group (JMSXGroupID); one consumer receives all messages of a group")
	c.RunE = func(c *cobra.Command, _ []string) error {
		p.empty = c.Flags().Changed("message") && p.text == ""
		if err := p.prepare(c.OutOrStdout()); err != nil {
			return err
		}
		ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		return p.run(ctx)
	}
	return c
}

func (p *producer) run(ctx context.Context) error {
	if p.size < 0 || p.textSize < 0 || p.batch < 0 || p.ttl < 0 {
		return usagef("--size, --textMessageSize, --transactionBatchSize and --msgTTL must not be negative")
	}
	if err := p.activeMQFlags.apply(p.traffic); err != nil {
		return err
	}
	m, err := p.message()
	if err != nil {
		return err
	}
	began := time.Now()
	reporting, done := context.WithCancel(ctx)
	var report, work sync.WaitGroup
	report.Go(func() { p.report(reporting) })
	errs := make([]error, p.threads)
	for n := range p.threads {
		work.Go(func() { errs[n] = p.send(ctx, n, m) })
	}
	work.Wait()
	took := time.Since(began)
	done()
	report.Wait()
	return errors.Join(p.summary(ctx, took), errors.Join(errs...))
}

func (p *producer) message() (*client.Message, error) {
	m := &client.Message{Destination: p.destination, Persistent: p.persistent, Body: bytes.Repeat([]byte("x"), p.size)}
	if !p.persistent {
		m.Headers = []client.Header{{Name: "persistent", Value: "false"}}
	}
	text := p.text
	if text == "" && p.payloadURL != "" {
		var err error
		if text, err = readPayload(p.payloadURL); err != nil {
			return nil, err
		}
	}
	if text == "" && p.textSize > 0 {
		text = strings.Repeat(lorem, p.textSize/len(lorem)+1)[:p.textSize]
	}
	if text != "" || p.empty || p.payloadURL != "" {
		m.Body, m.Text = []byte(text), utf8.ValidString(text) // OpenWire would replace the invalid bytes of a text
	}
	if p.group != "" {
		m.Headers = append(m.Headers, frame.Header{Name: "JMSXGroupID", Value: p.group})
	}
	for _, h := range p.headers {
		name, value, ok := bytes.Cut([]byte(h), []byte(":"))
		if !ok || len(name) == 0 {
			return nil, usagef("--header %q: expected name:value", h)
		}
		m.Headers = append(m.Headers, frame.Header{Name: string(name), Value: string(value)})
	}
	return m, nil
}

// send runs thread n with its own connection. It returns when every message that it sent has an
// outcome.
func (p *producer) send(ctx context.Context, n int, m *client.Message) error {
	share := p.share(n)
	if share == 0 && p.count > 0 {
		return nil
	}
	o := p.options(n + 1)
	o.Window = p.window
	s := &sender{producer: p, number: n + 1, pacer: drill.NewPacer(p.rate / float64(p.threads)), message: m}
	report := o.Changed
	o.Changed = func(e client.Event) {
		s.noteRefusal(e.Err)
		report(e)
	}
	c, err := client.Dial(ctx, p.url, o)
	if err != nil {
		return unlessStopped(ctx, fmt.Errorf("connection %d: %w", n+1, err))
	}
	defer c.Close()
	p.mu.Lock()
	p.clients = append(p.clients, c)
	p.mu.Unlock()
	if s.client = c; p.batch > 0 {
		return unlessStopped(ctx, s.transactions(ctx, share))
	}
	return s.stream(ctx, share)
}

// drain waits for the outcomes of the messages in flight. After Ctrl-C it waits at most two
// seconds.
func drain(ctx context.Context, c *client.Client, open *sync.WaitGroup) error {
	settled := make(chan struct{})
	go func() {
		open.Wait()
		close(settled)
	}()
	select {
	case <-settled:
		return nil
	case <-ctx.Done():
	}
	select {
	case <-settled:
	case <-time.After(2 * time.Second):
		c.Close() // fails the remaining sends
		<-settled
	}
	return nil
}

// unlessStopped returns err, or nil if Ctrl-C has cancelled ctx.
func unlessStopped(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (p *producer) countOutcome(err error) {
	if err == nil {
		p.confirmed.Add(1)
		return
	}
	p.refused.Add(1)
	p.firstErr.CompareAndSwap(nil, &err)
}

// gap returns the longest time that any connection waited for a confirmation, and the number of
// unconfirmed messages.
func (p *producer) gap() (longest time.Duration, waiting int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	longest = p.longestCommit
	for _, c := range p.clients {
		s := c.Stats()
		longest = max(longest, s.LongestGap, s.Gap)
		waiting += s.Waiting
	}
	return longest, waiting
}

func (p *producer) report(ctx context.Context) {
	var last uint64
	p.progress(ctx, func(seconds float64) string {
		n := p.confirmed.Load()
		gap, waiting := p.gap()
		text := fmt.Sprintf("%d confirmed, %.0f/s, %d unconfirmed, longest gap %v", n, float64(n-last)/seconds, waiting, gap.Round(time.Millisecond))
		last = n
		return text
	})
}

func (p *producer) summary(ctx context.Context, took time.Duration) error {
	gap, waiting := p.gap()
	n, refused := p.confirmed.Load(), p.refused.Load()
	setResult(ctx, map[string]any{"confirmed": n, "refused": refused, "unknown": waiting, "seconds": took.Seconds(), "longestGapMillis": gap.Milliseconds()})
	p.println(fmt.Sprintf("%d messages confirmed in %v, %s per second, longest gap %v", n, took.Round(time.Millisecond), rate(n, took), gap.Round(time.Millisecond)))
	if waiting > 0 {
		p.println(fmt.Sprintf("%d messages have an unknown outcome", waiting))
	}
	if refused > 0 {
		return fmt.Errorf("%d messages were not confirmed: %w", refused, *p.firstErr.Load())
	}
	return nil
}
