package cli

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cli/drill"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// The acknowledgement modes of JMS [JMS 1.1 §4.4.11].
const (
	autoAcknowledge   = "AUTO_ACKNOWLEDGE"
	clientAcknowledge = "CLIENT_ACKNOWLEDGE"
	transacted        = "SESSION_TRANSACTED"
)

var ackModes = []string{autoAcknowledge, clientAcknowledge, "DUPS_OK_ACKNOWLEDGE", transacted}

// asGuest keeps the command from replacing an application's durable subscription; see broker.Spec.Guest.
var asGuest = frame.Header{Name: "activemq.guest", Value: "true"}

// A consumer holds the flags and the counters of the consumer command.
type consumer struct {
	*traffic
	prefetch int
	selector string
	durable  string
	clientID string
	browse   bool
	rate     float64
	timeout  time.Duration
	print    bool
	bodies   *bodyPrinter // nil unless print is set

	activeMQFlags
	ackMode string
	batch   int // number of messages that are acknowledged together

	received    atomic.Uint64
	acked       atomic.Uint64
	redelivered atomic.Uint64
	unconfirmed atomic.Uint64
	bytes       atomic.Uint64

	mu   sync.Mutex
	last time.Time
	gap  time.Duration
}

func consumerCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "consumer",
		Short: "Receive and acknowledge messages",
		Long: `Receives messages, counts them and acknowledges them. After a failover, the command
reconnects and subscribes again. Messages that may have been delivered before have the
redelivered flag and are counted as redelivered.

At ActiveMQ, --durable removes the backlog of an application's subscription
that has another topic or any selector.

With --print and --json, each message is a line of JSON, and the last line has the counts.

The options of ActiveMQ's consumer command are accepted too, such as --brokerUrl,
--ackMode CLIENT_ACKNOWLEDGE, --batchSize and --durable true.`,
		Args: cobra.NoArgs,
	}
	r := &consumer{traffic: trafficOf(c)}
	f := c.Flags()
	numberVar(f, &r.prefetch, "prefetch", 0, "maximum number of unacknowledged messages; 0 uses the broker's default")
	f.StringVar(&r.selector, "selector", "", "receive only messages that match this selector, such as \"JMSPriority > 4\"")
	f.StringVar(&r.durable, "durable", "", "name of a durable topic subscription; requires --client-id; an existing one also requires its topic and selector")
	f.StringVar(&r.clientID, "client-id", "", "client ID of the connection; with several threads, the thread number is appended")
	f.BoolVar(&r.browse, "browse", false, "browse the messages without consuming them")
	f.Float64Var(&r.rate, "rate", 0, "messages per second for all threads together; 0 means no limit")
	periodVar(f, &r.timeout, "timeout", 0, "exit if no message arrives for this long; 0 waits indefinitely")
	f.BoolVar(&r.print, "print", false, "print message bodies to standard output and all other text to standard error; a message that cannot be printed stays in the queue")
	r.activeMQFlags.flags(f)
	f.StringVar(&r.ackMode, "ackMode", autoAcknowledge, "acknowledgement mode: "+strings.Join(ackModes, ", "))
	numberVar(f, &r.batch, "batchSize", 10, "number of messages per acknowledgement batch or transaction, for CLIENT_ACKNOWLEDGE and SESSION_TRANSACTED")
	f.String("bytesAsText", "", "has no effect: --print always prints bytes unchanged")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if f.Changed("messageCount") && r.perThread == 0 && !f.Changed("count") { // the default of --count would consume messages
			return usagef("--messageCount 0: must be 1 or more; --count 0 consumes without limit")
		}
		out := c.OutOrStdout()
		if r.print { // standard output gets only the bodies, so that it can be redirected to a file
			r.bodies = &bodyPrinter{out: streamOf(c), terminal: bool(paintFor(out)), json: wantsJSON(c.Context())}
			out = c.ErrOrStderr()
		}
		if err := r.prepare(out); err != nil {
			return err
		}
		ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		return r.run(ctx)
	}
	return c
}

func (r *consumer) run(ctx context.Context) error {
	if r.durable == "false" {
		r.durable = ""
	}
	if r.durable != "" && r.clientID == "" {
		return usagef("--durable requires --client-id")
	}
	if !slices.Contains(ackModes, r.ackMode) {
		return usagef("--ackMode %s: must be one of %s", r.ackMode, strings.Join(ackModes, ", "))
	}
	if r.batch < 1 {
		return usagef("--batchSize %d: must be 1 or more", r.batch)
	}
	if err := r.activeMQFlags.apply(r.traffic); err != nil {
		return err
	}
	began := time.Now()
	reporting, done := context.WithCancel(ctx)
	var report, work sync.WaitGroup
	report.Go(func() { r.report(reporting) })
	errs := make([]error, r.threads)
	for n := range r.threads {
		work.Go(func() { errs[n] = r.receive(ctx, n) })
	}
	work.Wait()
	took := time.Since(began)
	done()
	report.Wait()
	r.summary(ctx, took)
	return errors.Join(errs...)
}

// receive runs thread n with its own connection.
func (r *consumer) receive(ctx context.Context, n int) error {
	share := r.share(n)
	if share == 0 && r.count > 0 {
		return nil
	}
	o := r.options(n + 1)
	if o.ClientID = r.clientID; r.clientID != "" && r.threads > 1 {
		o.ClientID = fmt.Sprintf("%s-%d", r.clientID, n+1)
	}
	c, err := r.dial(ctx, o)
	if err != nil {
		return unlessStopped(ctx, fmt.Errorf("connection %d: %w", n+1, err))
	}
	defer c.Close()
	durable, headers := r.durable, []frame.Header{asGuest}
	if durable == "true" { // ActiveMQ's consumer owns its subscription, and names it after its thread
		durable, headers = fmt.Sprintf("consumer-%d", n+1), nil
	}
	prefetch := r.prefetch
	if share > 0 && prefetch == 0 && share < 100 {
		prefetch = share // prefetch no more messages than this thread will acknowledge
	}
	if prefetch == 0 && (r.ackMode == transacted || r.ackMode == clientAcknowledge) {
		prefetch = max(r.batch, 200) // the default may be too small to complete a batch
	}
	if (r.ackMode == transacted || r.ackMode == clientAcknowledge) && (prefetch == 100 || prefetch == 1000) {
		prefetch++ // over OpenWire, a policy replaces the Java client's defaults, and may be too small for a batch
	}
	sub, err := c.Subscribe(ctx, client.Spec{Destination: r.destination, Prefetch: prefetch,
		Selector: r.selector, Durable: durable, Browse: r.browse, Headers: headers})
	if err != nil {
		return unlessStopped(ctx, fmt.Errorf("subscribe to %s: %w", r.destination, err))
	}
	return r.loop(ctx, c, sub, share)
}

// dial connects to the broker. It fails after --timeout, if that is set.
func (r *consumer) dial(ctx context.Context, o client.Options) (*client.Client, error) {
	if r.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.timeout)
		defer cancel()
	}
	return client.Dial(ctx, r.url, o)
}

// loop consumes share messages, or runs without limit if share is 0. A message that is redelivered
// because its acknowledgement was lost counts only once.
func (r *consumer) loop(ctx context.Context, c *client.Client, sub *client.Subscription, share int) error {
	pacer := drill.NewPacer(r.rate / float64(r.threads))
	acks := &ackTracker{confirmed: &r.acked, unconfirmed: &r.unconfirmed, batch: 1}
	switch r.ackMode {
	case transacted:
		acks.client = c
		fallthrough
	case clientAcknowledge:
		if acks.batch = r.batch; r.prefetch > 0 {
			acks.batch = min(r.batch, r.prefetch) // the broker delivers no more than the prefetch until the batch is acknowledged
		}
	}
	defer acks.wait() // wait always returns, because a receipt or the end of the connection resolves each acknowledgement
	for taken := 0; share == 0 || taken < share; {
		if pacer.Wait(ctx) != nil {
			return nil
		}
		d, err := r.next(ctx, sub, r.timeout)
		switch {
		case errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case d.End:
			return nil
		}
		if acks.isRepeat(d) {
			acks.ack(d)
			continue
		}
		taken++
		if err := r.take(d); err != nil {
			return err
		}
		if !r.browse {
			acks.ack(d)
		}
		if r.sleep > 0 && timing.Sleep(ctx, r.pause()) != nil {
			return nil
		}
	}
	return r.settle(ctx, c, sub, acks)
}

// settle runs after the last message has been received, and resolves the acknowledgements that were
// in flight when a connection broke. If such an acknowledgement was lost, the broker redelivers the
// message as soon as the client reconnects, and settle acknowledges it again. After one second
// without a delivery, the remaining acknowledgements count as confirmed.
func (r *consumer) settle(ctx context.Context, c *client.Client, sub *client.Subscription, acks *ackTracker) error {
	for began := time.Now(); acks.wait() > 0; {
		d, err := r.next(ctx, sub, time.Second)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, context.DeadlineExceeded) && c.Stats().Address == "":
			if r.timeout > 0 && time.Since(began) >= r.timeout {
				return nil
			}
			continue // the client is disconnected, so the absence of a redelivery proves nothing
		case errors.Is(err, context.DeadlineExceeded):
			acks.assumeConfirmed()
			return nil
		case err != nil:
			return err
		}
		if acks.isRepeat(d) { // any other message returns to the queue when the connection closes
			acks.ack(d)
		}
	}
	return nil
}

// next waits up to limit for a message, or indefinitely if limit is 0.
func (r *consumer) next(ctx context.Context, sub *client.Subscription, limit time.Duration) (*client.Delivery, error) {
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	return sub.Receive(ctx)
}

// take counts a message, and prints it if --print is set. After an error, the message must not be
// acknowledged.
func (r *consumer) take(d *client.Delivery) error {
	r.received.Add(1)
	r.bytes.Add(uint64(len(d.Body)))
	if d.Redelivered() {
		r.redelivered.Add(1)
	}
	now := time.Now()
	r.mu.Lock()
	if !r.last.IsZero() {
		r.gap = max(r.gap, now.Sub(r.last))
	}
	r.last = now
	r.mu.Unlock()
	if r.bodies == nil {
		return nil
	}
	oneTopic := strings.HasPrefix(r.destination, "/topic/") && !strings.Contains(r.destination, ",")
	consumes := !r.browse && (r.durable != "" || !oneTopic)
	if consumes && d.Kind == client.OmittedBody {
		return fmt.Errorf("cannot print the message %s, so it stays in its queue: it has no text or bytes body; see 'quorate message list --json', or omit --print", d.Header("message-id"))
	}
	return r.bodies.print(d)
}

func (r *consumer) longestGap() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.gap.Round(time.Millisecond)
}

func (r *consumer) report(ctx context.Context) {
	var last uint64
	r.progress(ctx, func(seconds float64) string {
		n := r.received.Load()
		text := fmt.Sprintf("%d received, %.0f/s, %d acknowledged, %d redelivered, longest gap %v",
			n, float64(n-last)/seconds, r.acked.Load(), r.redelivered.Load(), r.longestGap())
		last = n
		return text
	})
}

func (r *consumer) summary(ctx context.Context, took time.Duration) {
	n := r.received.Load()
	setResult(ctx, map[string]any{"received": n, "acknowledged": r.acked.Load(), "redelivered": r.redelivered.Load(), "unconfirmed": r.unconfirmed.Load(),
		"seconds": took.Seconds(), "longestGapMillis": r.longestGap().Milliseconds()})
	r.println(fmt.Sprintf("%d messages received in %v, %s per second, %d acknowledged, %d redelivered, longest gap %v",
		n, took.Round(time.Millisecond), rate(n, took), r.acked.Load(), r.redelivered.Load(), r.longestGap()))
	if n := r.unconfirmed.Load(); n > 0 {
		r.println(fmt.Sprintf("%d acknowledgements were not confirmed: those messages may be redelivered", n))
	}
}
