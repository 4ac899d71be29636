package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cli/drill"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/console"
)

// Durations and limits of a drill.
const (
	drillBefore   = 3 * time.Second // steady traffic before the fault
	drillAfter    = 5 * time.Second
	drillConnect  = 15 * time.Second // limit for connecting, and for deleting the queue
	drillDrain    = 30 * time.Second // limit for in-flight messages to arrive at the end
	drillMaxRate  = 1000             // messages per second
	drillMaxWatch = time.Hour        // limit for --watch

	drillMaxGap       = 3 * time.Second  // default of --max-gap
	drillMaxSilentGap = 10 * time.Second // replaces drillMaxGap if the operator's fault may silence a node
)

// A drillRun holds the flags and the state of one run of the drill command.
type drillRun struct {
	*traffic
	*sockets
	rate     float64
	transfer bool
	restart  string
	kill     string
	watch    time.Duration
	maxGap   time.Duration
	timeout  time.Duration
	force    bool
	history  string

	endTime atomic.Int64 // expected end of the drill in Unix nanoseconds; 0 if unknown
}

func drillCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "drill",
		Short: "Change the master of a live cluster and measure the effect on clients",
		Long: `Sends and receives test messages on a separate queue while leadership is transferred, or while
a node is restarted or killed. The command then prints a score: the longest interruptions, and
the numbers of lost, duplicated and reordered messages. It deletes the queue at the end, even
after Ctrl-C. The exit status is 1 if the drill fails.

Over OpenWire, which is the default, the test clients wait for a silent node as long as
ActiveMQ's Java client does at worst. The score therefore shows what a Java application sees.

A drill affects all clients, and killing the master loses non-persistent messages. The command
refuses to run while a node is missing.

--user, --password and --token-file are the login of the test clients. They also serve for --url,
unless its variables hold a login. With --url, the score is saved only with --history.

  quorate drill --data DIR                               transfer leadership (the default)
  quorate drill --data DIR --watch 60s                   measure while you cause a failure yourself
  quorate drill --data DIR --restart 'systemctl restart quorate'
  quorate drill --data DIR --kill DIR                    kill the node of this directory with SIGKILL
  quorate drill history --data DIR                       show the scores of earlier drills`,
		Args: cobra.NoArgs,
	}
	d := &drillRun{traffic: &traffic{threads: 1}, sockets: localSocketsOf(c)}
	f := c.Flags()
	d.addLoginFlags(c, "")
	d.remote = remoteOf(c)
	f.Lookup("broker-url").Usage += ". The default is derived from the status of the nodes"
	f.BoolVarP(&d.quiet, "quiet", "q", false, "print only the score, without progress")
	f.BoolVar(&d.transfer, "transfer", false, "transfer leadership to the best slave (the default)")
	f.StringVar(&d.restart, "restart", "", "run this shell `command` to restart a node")
	periodVar(f, &d.watch, "watch", 0, "inject no fault and measure for this long, while you restart or kill a node yourself")
	f.StringVar(&d.kill, "kill", "", "send SIGKILL to the local node with this data `directory`")
	f.Float64Var(&d.rate, "rate", 50, fmt.Sprintf("messages per second, at most %d", drillMaxRate))
	periodVar(f, &d.maxGap, "max-gap", 0, fmt.Sprintf("fail the drill if no message is confirmed or delivered for longer than this; the default is %v, or %v with --watch or --restart",
		drillMaxGap, drillMaxSilentGap))
	periodVar(f, &d.timeout, "timeout", 2*time.Minute, "time limit for injecting the fault and for service to resume")
	f.BoolVar(&d.force, "force", false, "run even if a node is down or the drill will interrupt service")
	f.StringVar(&d.history, "history", "", "`file` to append the score to; the default is "+historyName+" in the data directory")
	c.MarkFlagsMutuallyExclusive("transfer", "restart", "watch", "kill")
	c.RunE = func(c *cobra.Command, _ []string) error { return d.run(c) }
	c.AddCommand(drillHistoryCommand())
	return c
}

func (d *drillRun) run(c *cobra.Command) error {
	switch {
	case !(d.rate > 0 && d.rate <= drillMaxRate):
		return usagef("--rate %v: must be more than 0 and at most %d", d.rate, drillMaxRate)
	case d.watch < 0 || d.watch > drillMaxWatch:
		return usagef("--watch %v: must be between 0 and %v", d.watch, drillMaxWatch)
	}
	if !c.Flags().Changed("max-gap") {
		if d.maxGap = drillMaxGap; d.watch > 0 || d.restart != "" {
			d.maxGap = drillMaxSilentGap
		}
	}
	if d.kill != "" && d.file == "" && len(d.data) == 0 {
		d.data = []string{d.kill}
	}
	id := strings.ToLower(rand.Text()[:8])
	d.destination = "/queue/" + frame.DrillQueues + id
	if err := d.prepare(c.OutOrStdout()); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second Ctrl-C terminates the process
	s, err := d.measure(ctx, id)
	if s == nil {
		return err
	}
	d.println("")
	err = errors.Join(err, present(c, s, func(out io.Writer) error { return printScore(out, s) }))
	if ctx.Err() != nil {
		d.println("the drill was interrupted, so its score is not added to the history")
		return errors.Join(err, printedError{"interrupted", exitInterrupted})
	}
	if err = errors.Join(err, d.saveScore(s)); err == nil && !s.OK {
		err = exit(1)
	}
	return err
}

// measure runs the drill. It returns a score if the test traffic was started. If it returns both a
// score and an error, the drill's queue could not be deleted.
func (d *drillRun) measure(ctx context.Context, id string) (*drill.Score, error) {
	clients, err := d.clients()
	if err != nil {
		return nil, err
	}
	answers, nodes, err := queryStatus(ctx, clients)
	if len(answers) == 0 {
		return nil, err
	}
	st := bestInformed(answers)
	if st.Master == "" {
		return nil, fmt.Errorf("cannot run a drill because there is no master: see quorate cluster status (%s)", st.Reason)
	}
	f, err := d.chooseFault(ctx, answers, nodes)
	if err != nil {
		return nil, err
	}
	informed, err := withMaster(ctx, answers, nodes)
	if err := errors.Join(err, checkRedundancy(bestInformed(informed), f)); err != nil && !d.force {
		return nil, err
	}
	if d.url == "" {
		if d.url, err = drillURL(seenFromHere(answers, nodes)); err != nil {
			return nil, err
		}
	}
	s := &drill.Score{Time: time.Now().UTC(), Drill: id, Broker: st.Broker, Fault: f.Name, Replicas: st.Replicas,
		MasterBefore: st.Master, Rate: d.rate, MaxGap: d.maxGap.Seconds()}
	d.println(d.paint.colour(bold, fmt.Sprintf("Broker %s, master %s, %d nodes. Sending %g messages per second to %s.", st.Broker, st.Master, st.Replicas, d.rate, d.destination)))
	d.println(fmt.Sprintf("Plan: send for %v; %s; send for another %v. This takes about %v%s.", drillBefore, f.Plan, drillAfter, drillBefore+f.Duration+drillAfter+time.Second, f.DurationNote))
	canary, err := drill.StartCanary(ctx, drill.Options{URL: d.url, Destination: d.destination, Rate: d.rate,
		Producer: d.options(1), Consumer: d.options(2), ConnectTimeout: drillConnect})
	if err != nil {
		return nil, err
	}
	failure := d.runPhases(ctx, canary, f)
	drainTimeout := drillDrain
	if ctx.Err() != nil {
		failure, drainTimeout = nil, drillConnect/3
		if d.watch == 0 { // Ctrl-C is a normal way to end only with --watch
			failure = errors.New("the drill was interrupted")
		}
	}
	canary.Finish(drainTimeout, s)
	s.Duration = time.Since(s.Time).Seconds()
	s.Evaluate(failure)
	d.masterAfter(nodes, s)
	// The queue must be deleted even if Ctrl-C has cancelled ctx.
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), drillConnect)
	defer cancel()
	return s, canary.DeleteQueue(cleanup)
}

// runPhases runs the three phases of a drill: steady traffic, the fault, and steady traffic again.
func (d *drillRun) runPhases(ctx context.Context, c *drill.Canary, f *drill.Fault) error {
	reporting, done := context.WithCancel(ctx)
	var report sync.WaitGroup
	report.Go(func() { d.report(reporting, c) })
	defer report.Wait()
	defer done()

	d.setRemaining(drillBefore + f.Duration + drillAfter + time.Second)
	if err := timing.Sleep(ctx, drillBefore); err != nil {
		return err
	}
	d.println(d.paint.colour(bold, "now: "+f.Plan))
	if f.Duration == 0 {
		d.endTime.Store(0)
	}
	limited, cancel := context.WithTimeout(ctx, f.Duration+d.timeout)
	defer cancel()
	if err := f.Inject(limited); err != nil {
		return err
	}
	if err := c.AwaitService(limited); err != nil {
		return fmt.Errorf("no message was confirmed within %v after the fault: %w", d.timeout, err)
	}
	d.println(fmt.Sprintf("messages are being confirmed; sending for another %v", drillAfter))
	d.setRemaining(drillAfter)
	return timing.Sleep(ctx, drillAfter)
}

func (d *drillRun) setRemaining(t time.Duration) { d.endTime.Store(time.Now().Add(t).UnixNano()) }

func (d *drillRun) report(ctx context.Context, c *drill.Canary) {
	d.progress(ctx, func(float64) string {
		s := c.Progress()
		text := fmt.Sprintf("%d sent, %d confirmed, longest confirmation gap %v, longest delivery gap %v", s.Sent, s.Confirmed,
			drill.Seconds(s.ConfirmGap), drill.Seconds(s.DeliveryGap))
		if ends := d.endTime.Load(); ends != 0 {
			text += fmt.Sprintf("; %v left", max(0, time.Until(time.Unix(0, ends))).Round(time.Second))
		}
		return text
	})
}

// masterAfter sets s.MasterAfter to the master that a node reports. If no node responds, the
// field keeps its value, which is the address that the drill's producer last used.
func (d *drillRun) masterAfter(nodes []*console.Client, s *drill.Score) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if answers, _, _ := queryStatus(ctx, nodes); len(answers) > 0 {
		if m := bestInformed(answers).Master; m != "" {
			s.MasterAfter = m
		}
	}
}

// saveScore appends the score to the history file.
func (d *drillRun) saveScore(s *drill.Score) error {
	if d.history == "" && d.remoteClients != nil { // this machine has no data directory
		return nil
	}
	file, err := d.historyFile(d.history)
	if err != nil {
		return err
	}
	return drill.AppendHistory(file, s)
}

func javaTimeoutText(s *drill.Score) string {
	switch {
	case s.JavaTimeout == nil:
		return "not measured over STOMP"
	case *s.JavaTimeout == 0:
		return "never, because the inactivity check is off"
	}
	return "within " + drill.Seconds(*s.JavaTimeout).String()
}

// printScore prints the score and whether the drill passed.
func printScore(out io.Writer, s *drill.Score) error {
	paint := paintFor(out)
	count := strconv.Itoa
	rows := [][]string{
		{"longest gap without a confirmation", drill.Seconds(s.ConfirmGap).String()},
		{"longest gap without a delivery", drill.Seconds(s.DeliveryGap).String()},
		{"a Java client leaves a silent node", javaTimeoutText(s)},
		{"sent", count(s.Sent)},
		{"confirmed", count(s.Confirmed)},
		{"unknown", count(s.Unknown)},
		{"refused", count(s.Refused)},
		{"lost", count(s.Lost)},
		{"redelivered with the flag (allowed)", count(s.Redelivered)},
		{"duplicated without the flag", count(s.Doubled)},
		{"duplicated after acknowledgement", count(s.DoubledAcked)},
		{"out of order", count(s.OutOfOrder)},
		{"master before", s.MasterBefore},
		{"master after", s.MasterAfter},
	}
	if err := printTable(out, []string{"SCORE OF DRILL " + s.Drill, s.Fault}, rows, nil); err != nil {
		return err
	}
	verdict := paint.colour(green, "passed: no message was lost, duplicated or reordered, and no gap exceeded "+drill.Seconds(s.MaxGap).String())
	if !s.OK {
		verdict = paint.colour(red, "failed: "+strings.Join(s.Problems, "; "))
	}
	if s.OK && s.MasterBefore == s.MasterAfter {
		verdict += "\nthe master has not changed, so this score does not prove that a failover works"
	}
	_, err := fmt.Fprintf(out, "\n%s\n", verdict)
	return err
}
