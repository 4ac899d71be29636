package cli

import (
	"context"
	"fmt"
	"io"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/message/spelling"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/migrate"
)

// A migration holds the flags and the progress of one run of the migrate command.
type migration struct {
	from, to *traffic
	*sockets
	queues, exclude []string
	dryRun          bool
	allowCopies     bool

	mu           sync.Mutex
	moved        map[string]int // messages moved per queue or subscription
	currentPlace string         // the queue or subscription that was moved most recently
	total        int            // expected number of messages; 0 if unknown
}

func migrateCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "migrate URL",
		Short: "Move messages from a running ActiveMQ to Quorate, or back",
		Long: `Moves all queues, the pending messages of durable subscriptions, and scheduled messages from
the source broker at URL to a target broker. Applications can use both brokers meanwhile. See
docs/migrating.md for the precautions. After any interruption, run the same command again to continue.
The command ends when the source broker delivers no more messages. The exit status is 1 if some
messages could not be moved. ActiveMQ can hide messages despite status 0: after the last run,
stop it and run 'quorate import' on its data directory. If ActiveMQ uses LevelDB and has durable
subscriptions, use only 'quorate import'.

The source broker needs no changes, but its OpenWire port must be reachable and advisories
must be enabled (the default). The user needs all permissions on the destinations to move, on
ActiveMQ.Advisory.>, ActiveMQ.Scheduler.Management, Quorate.Migration.> and temporary queues.

  quorate migrate tcp://old:61616 --dry-run                list the contents of the source broker
  quorate migrate tcp://old:61616                          move them to the local node's cluster
  quorate migrate tcp://old:61616 --to 'failover:(tcp://a:61616,tcp://b:61616,tcp://c:61616)'
  quorate migrate 'failover:(tcp://a:61616,tcp://b:61616,tcp://c:61616)' --to tcp://old:61616

For TLS, write ssl://a:61617?socket.trustStore=ca.pem, or
failover:(ssl://a:61617,ssl://b:61617)?nested.socket.trustStore=ca.pem.

Scheduled messages that are due within five seconds are delivered by the source. A scheduled
message loses its JMSType when it leaves an ActiveMQ, and its JMSTimestamp when it enters
an ActiveMQ. The target routes it when it is due, and so needs the same routing rules.
A Quorate source keeps a copy in its bin; restoring that copy makes both brokers deliver it.

If the source is an ActiveMQ, the command sends probes to its first 10,000 topics, to find
wildcard consumer queues that --dry-run may not list. A partial move probes only VirtualTopic.>
and the routes of scheduled messages. The side effects of probes are listed below.

While the command runs, even with --dry-run, ActiveMQ shows the listed scheduled messages to
wildcard subscribers of temporary topics. It shows the properties of probes to subscribers of
ActiveMQ.Advisory.Expired.>. Disconnect those clients if they may not read all messages.

If the target is an ActiveMQ:
  - The command tests the route of each distinct message with a probe, which ActiveMQ counts as
    expired. A dead letter queue can keep a probe, which has the property QuorateMigrationProbe.
    A probe has the properties, type, priority, correlation id and group of its message. A filter
    or selector that reads another header can cause unnoticed copies. Remove a composite
    destination with sendWhenNotMatched at both brokers, or it could divert messages.
  - The messages of durable subscriptions become persistent.
  - ActiveMQ stores a subscription only with a topic. If no topic matches a wildcard such as A.>,
    the command creates A.QuorateMigration. Keep that topic until another topic matches.
  - With keepDurableSubsActive="false", an offline subscription misses topics that producers
    create after the move. Start wildcard subscribers before their producers.
  - Connected non-durable subscribers also receive the messages of durable subscriptions.`,
		Args: cobra.ExactArgs(1),
	}
	m := &migration{from: &traffic{}, to: &traffic{}, sockets: localSocketsOf(c), moved: map[string]int{}}
	f := c.Flags()
	f.StringVar(&m.to.url, "to", "", "URL of the target broker; the default is the local node's cluster")
	f.StringVar(&m.from.user, "user", "", "user name for the source broker")
	f.StringVar(&m.from.password, "password", "", "password for the source broker")
	f.StringVar(&m.to.user, "to-user", "", "user name for the target broker")
	f.StringVar(&m.to.password, "to-password", "", "password for the target broker")
	f.StringVar(&m.from.tokenFile, "token-file", "", "`file` with an OAuth 2 token for the source broker")
	f.StringVar(&m.to.tokenFile, "to-token-file", "", "`file` with an OAuth 2 token for the target broker")
	f.StringArrayVar(&m.queues, "queue", nil, "move only destinations that match this `pattern`, such as ORDERS.> for queues or topic://NEWS.> for durable subscriptions; may be repeated")
	f.StringArrayVar(&m.exclude, "exclude", nil, "do not move destinations that match this `pattern`; may be repeated")
	f.BoolVar(&m.dryRun, "dry-run", false, "only list the contents of the source broker")
	f.BoolVar(&m.allowCopies, "allow-copies", false, "move messages to an ActiveMQ even if it then delivers them to additional subscriptions or queues")
	f.BoolVarP(&m.from.quiet, "quiet", "q", false, "print no progress, and print warnings to standard error")
	c.RunE = func(c *cobra.Command, args []string) error {
		m.from.url = args[0]
		m.from.out = c.OutOrStdout()
		if m.from.quiet {
			m.from.out = c.ErrOrStderr()
		}
		m.from.paint = paintFor(m.from.out)
		ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // a second Ctrl-C terminates the process
		return m.run(ctx, c.OutOrStdout())
	}
	return c
}

func (m *migration) run(ctx context.Context, out io.Writer) error {
	o, err := m.options(ctx)
	if err != nil {
		return err
	}
	plan, err := migrate.Survey(ctx, o)
	if err != nil {
		return err
	}
	if m.dryRun {
		return m.printDryRun(ctx, out, plan)
	}
	m.setTotal(plan)
	m.printPlan(plan)
	began := time.Now()
	reporting, done := context.WithCancel(ctx)
	var report sync.WaitGroup
	report.Go(func() { m.report(reporting, began) })
	left, err := migrate.Run(ctx, o)
	done()
	report.Wait()
	setResult(ctx, migrationResult{Moved: m.sum(), Places: m.moved, Seconds: time.Since(began).Seconds()}) // for a failure
	if ctx.Err() != nil {
		m.from.println(fmt.Sprintf("interrupted after moving %s; run the same command again to continue", plural(m.sum(), "message")))
		return printedError{"interrupted: run the same command again to continue", exitInterrupted}
	}
	if err != nil && m.sum() == 0 {
		return fmt.Errorf("%w\nfix the cause, and run the command again", err)
	} else if err != nil {
		return fmt.Errorf("%w\nmoved at least %s; run the same command again to continue", err, plural(m.sum(), "message"))
	}
	return m.printResult(ctx, out, left, time.Since(began))
}

// printPlan summarizes the plan, and warns about subscriptions that cannot be moved because they
// are in use.
func (m *migration) printPlan(p *migrate.Plan) {
	if m.from.quiet {
		return
	}
	m.from.println(fmt.Sprintf("%s, %s, %s", plural(len(p.Queues), "queue"), plural(len(p.Subscriptions), "durable subscription"), plural(p.Scheduled, "scheduled message")))
	for _, s := range p.Subscriptions {
		if s.InUse {
			m.from.println(m.from.paint.colour(yellow, printable(fmt.Sprintf("%s is in use and cannot be moved: stop its application, run this command again, and then start the application with the new URL", s.String()))))
		}
	}
}

// options converts the flags to the options of package migrate.
func (m *migration) options(ctx context.Context) (migrate.Options, error) {
	o := migrate.Options{Takes: m.matches, Moved: m.count, AllowCopies: m.allowCopies, Say: func(text string) {
		m.from.println(m.from.paint.colour(yellow, printable(withTrustHint(text))))
	}}
	if len(m.queues)+len(m.exclude) == 0 {
		o.Takes = nil
	}
	if m.to.url == "" && !m.dryRun {
		url, err := m.localClusterURL(ctx)
		if err != nil {
			return o, fmt.Errorf("--to is not set, and the address of the local node cannot be determined: %w", err)
		}
		m.to.url = url
	}
	for _, side := range []struct {
		t *traffic
		b *migrate.Broker
	}{{m.from, &o.From}, {m.to, &o.To}} {
		if err := side.t.loadCredentials(); err != nil {
			return o, err
		}
		*side.b = migrate.Broker{URL: side.t.url, User: side.t.user, Password: side.t.password, TLS: side.t.tls}
	}
	for _, pattern := range slices.Concat(m.queues, m.exclude) {
		if kind, name := spelling.Split(pattern); name == "" || kind == "" && strings.Contains(name, "://") || kind != "" && kind != "queue" && kind != "topic" {
			return o, usageError{fmt.Errorf("invalid pattern %q: expected a pattern such as ORDERS.> or *.EU, or topic://NEWS.> for durable subscriptions", pattern)}
		}
	}
	return o, nil
}

// localClusterURL returns the OpenWire failover URL of the local node's cluster.
func (m *migration) localClusterURL(ctx context.Context) (string, error) {
	clients, err := m.clients()
	if err != nil {
		return "", err
	}
	answers, _, err := queryStatus(ctx, clients)
	if len(answers) == 0 {
		return "", err
	}
	return failoverURL(answers, "tcp", "--to")
}

// matches reports whether --queue and --exclude select a destination.
func (m *migration) matches(destination string) bool {
	destKind, name, _ := strings.Cut(destination, "://")
	matches := func(pattern string) bool {
		kind, p := spelling.Split(pattern)
		return (kind == destKind || kind == "" && destKind == "queue") && wildcard.Match(p, name)
	}
	excludes := func(pattern string) bool { // also as a list, and as a literal name such as queue/orders
		return matches(pattern) || slices.ContainsFunc(strings.Split(pattern, ","), matches) || matches("queue://"+pattern)
	}
	return (len(m.queues) == 0 || slices.ContainsFunc(m.queues, matches)) && !slices.ContainsFunc(m.exclude, excludes)
}

func (m *migration) count(place string, messages, _ int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.moved[place] += messages
	m.currentPlace = place
}

func (m *migration) sum() (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, one := range m.moved {
		n += one
	}
	return n
}

// setTotal sets the expected number of messages. The total is unknown if the count of any queue is
// only a lower bound.
func (m *migration) setTotal(p *migrate.Plan) {
	for _, q := range p.Queues {
		if m.total += q.Messages; q.More {
			m.total = 0
			return
		}
	}
}

func (m *migration) report(ctx context.Context, began time.Time) {
	last := 0
	m.from.progress(ctx, func(seconds float64) string {
		n := m.sum()
		m.mu.Lock()
		text := fmt.Sprintf("%d moved, %.0f/s", n, float64(n-last)/seconds)
		if n > last {
			text += ", now " + printable(m.currentPlace)
		} else {
			text += ", waiting for the brokers"
		}
		m.mu.Unlock()
		if left := m.total - n; left > 0 && n > 0 {
			text += fmt.Sprintf("; %v left", (time.Since(began) / time.Duration(n) * time.Duration(left)).Round(time.Second))
		}
		last = n
		return text
	})
}

// printDryRun prints the contents of the source broker.
func (m *migration) printDryRun(ctx context.Context, out io.Writer, p *migrate.Plan) error {
	if setResult(ctx, p); wantsJSON(ctx) {
		return nil
	}
	var rows [][]string
	for _, q := range p.Queues {
		rows = append(rows, []string{"queue://" + q.Name, atLeast(q.Messages, q.More), fmt.Sprint(q.Consumers), ""})
	}
	for _, s := range p.Subscriptions {
		n, note := "unknown", ""
		if s.Counted {
			n = atLeast(s.Messages, s.More)
		}
		if s.InUse {
			note = "in use: stop its application before moving it"
		}
		rows = append(rows, []string{fmt.Sprintf("topic://%s for %s", s.Topic, s.String()), n, "", note})
	}
	for _, t := range p.Temporary {
		rows = append(rows, []string{t, "", "", "not moved: temporary, ends with its connection"})
	}
	for _, l := range p.Left {
		rows = append(rows, []string{l.Place, "", "", "not moved: " + l.Why})
	}
	if err := printTable(out, []string{"DESTINATION", "MESSAGES", "CONSUMERS", ""}, rows, nil); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\n%s, and %s\n", plural(len(p.Queues), "queue"), plural(p.Scheduled, "scheduled message"))
	return err
}

// atLeast formats a count that may be a lower bound.
func atLeast(n int, more bool) string {
	if more {
		return fmt.Sprintf("%d or more", n)
	}
	return fmt.Sprint(n)
}

// A migrationResult is the result of a migration, as --json prints it.
type migrationResult struct {
	Moved    int            `json:"moved"`
	Places   map[string]int `json:"places"`
	Left     []migrate.Left `json:"left"`
	Seconds  float64        `json:"seconds"`
	Complete bool           `json:"complete"`
	Filtered bool           `json:"filtered"` // Complete only covers the destinations that match --queue and --exclude
}

// printResult prints the number of moved messages and the destinations that were not moved. It
// returns exit status 1 if messages remain.
func (m *migration) printResult(ctx context.Context, out io.Writer, p *migrate.Plan, took time.Duration) error {
	result := migrationResult{Moved: m.sum(), Places: m.moved, Left: p.Left, Seconds: took.Seconds(), Complete: len(p.Left) == 0, Filtered: len(m.queues)+len(m.exclude) > 0}
	var failure error
	if !result.Complete {
		failure = exit(1)
	}
	if setResult(ctx, result); wantsJSON(ctx) {
		return failure
	}
	paint := paintFor(out)
	fmt.Fprintf(out, "moved %s in %v\n", plural(result.Moved, "message"), took.Round(time.Millisecond))
	for _, t := range p.Temporary {
		fmt.Fprintf(out, "%s was not moved: it is temporary and ends with its connection\n", printable(t))
	}
	for _, l := range p.Left {
		fmt.Fprintln(out, paint.colour(red, printable("could not move "+l.Place+": "+l.Why)))
	}
	switch filtered := result.Filtered; {
	case !result.Complete:
	case filtered && len(p.Queues)+len(p.Subscriptions)+result.Moved == 0:
		fmt.Fprintln(out, paint.colour(yellow, "no queue or durable subscription of the source broker matches the patterns"))
	case filtered:
		fmt.Fprintln(out, paint.colour(green, "the source broker has no messages left that match the patterns; other destinations were not checked"))
	default:
		fmt.Fprintln(out, paint.colour(green, "the source broker has no messages left to deliver"))
	}
	return failure
}

// plural formats a count with the singular or plural of noun.
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
