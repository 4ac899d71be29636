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

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/drill"
	"github.com/quorate/quorate/stomp/frame"
)

// How a drill goes.
const (
	drillBefore   = 3 * time.Second // of steady traffic
	drillAfter    = 5 * time.Second
	drillConnect  = 15 * time.Second // for the canary to connect, and to go again
	drillDrain    = 30 * time.Second // for what is on its way at the end
	drillMaxRate  = 1000             // messages a second at most
	drillMaxWatch = time.Hour        // at most
)

// A drill exercises the failover of a live cluster.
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
	asJSON   bool
	history  string

	endTime atomic.Int64 // when it is over, as far as is known; Unix nanoseconds, 0 if nobody knows
}

func drillCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "drill",
		Short: "Exercise the failover of a live cluster, and get a score",
		Long: `Sends and receives on a queue of its own while the mastership is handed over, or
while a node is restarted or killed, and tells what a client would have noticed:
the longest gaps, and whether anything was lost, doubled or out of order. The queue
is deleted at the end, also after Ctrl-C. The exit code is 1 if the score is bad.

As with each change of master, all clients reconnect, and messages that are not
persistent are gone. Run it on the master's machine. It refuses while a node is
missing.

  quorate drill --data DIR                               hand over (the default)
  quorate drill --data DIR --watch 60s                   measure while you do something yourself
  quorate drill --data DIR --restart 'systemctl restart quorate'
  quorate drill --data DIR --kill DIR                    kill -9 the node of this directory
  quorate drill history --data DIR                       the scores of before`,
		Args: cobra.NoArgs,
	}
	d := &drillRun{traffic: &traffic{threads: 1}, sockets: socketsOf(c)}
	f := c.Flags()
	d.addLoginFlags(c, "")
	f.Lookup("broker-url").Usage += "; without it, what the node tells"
	f.BoolVarP(&d.quiet, "quiet", "q", false, "no progress, only the score")
	f.BoolVar(&d.transfer, "transfer", false, "hand the mastership to the best slave; the default")
	f.StringVar(&d.restart, "restart", "", "`command` for the shell that restarts a node")
	periodVar(f, &d.watch, "watch", 0, "only measure for this long, while you restart or kill a node yourself")
	f.StringVar(&d.kill, "kill", "", "kill -9 the node with this data `directory` on this machine")
	f.Float64Var(&d.rate, "rate", 50, fmt.Sprintf("messages a second, %d at most", drillMaxRate))
	periodVar(f, &d.maxGap, "max-gap", 3*time.Second, "the score is bad if nothing was confirmed or delivered for longer")
	periodVar(f, &d.timeout, "timeout", 2*time.Minute, "how long the fault may take, with the return of service")
	f.BoolVar(&d.force, "force", false, "do it though a node is missing, or though it is an outage")
	f.BoolVar(&d.asJSON, "json", false, "print the score as JSON, and progress to the error output")
	f.StringVar(&d.history, "history", "", "`file` that keeps the scores; without it "+historyName+" in the data directory")
	c.MarkFlagsMutuallyExclusive("transfer", "restart", "watch", "kill")
	c.RunE = func(c *cobra.Command, _ []string) error { return d.run(c) }
	c.AddCommand(drillHistoryCommand())
	return c
}

func (d *drillRun) run(c *cobra.Command) error {
	switch {
	case !(d.rate > 0 && d.rate <= drillMaxRate):
		return usagef("--rate %v: want more than 0, and %d at most", d.rate, drillMaxRate)
	case d.watch < 0 || d.watch > drillMaxWatch:
		return usagef("--watch %v: want %v at most", d.watch, drillMaxWatch)
	}
	if d.kill != "" && d.file == "" && len(d.data) == 0 {
		d.data = []string{d.kill}
	}
	progress := c.OutOrStdout()
	if d.asJSON {
		progress = c.ErrOrStderr()
	}
	id := strings.ToLower(rand.Text()[:8])
	d.destination = "/queue/" + frame.DrillQueues + id
	if err := d.prepare(progress); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends it at once
	s, err := d.measure(ctx, id)
	if s == nil {
		return err
	}
	if d.asJSON {
		err = errors.Join(err, printJSON(c.OutOrStdout(), s))
	} else {
		d.println("")
		err = errors.Join(err, printScore(c.OutOrStdout(), s))
	}
	if ctx.Err() != nil {
		d.println("it was interrupted, so the history does not have it")
		return errors.Join(err, exit(130))
	}
	if err = errors.Join(err, d.saveScore(s)); err == nil && !s.OK {
		err = exit(1)
	}
	return err
}

// measure runs the drill. It gives a score once there was traffic, also with an
// error: then the queue is left behind.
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
		return nil, fmt.Errorf("there is no master, so there is nothing to drill: quorate cluster status tells more (%s)", st.Reason)
	}
	f, err := d.chooseFault(ctx, answers, nodes)
	if err != nil {
		return nil, err
	}
	if err := checkRedundancy(st, f); err != nil && !d.force {
		return nil, err
	}
	if d.url == "" {
		if d.url, err = failoverURL(answers); err != nil {
			return nil, err
		}
	}
	s := &drill.Score{Time: time.Now().UTC(), Drill: id, Broker: st.Broker, Fault: f.Name, Replicas: st.Replicas,
		MasterBefore: st.Master, Rate: d.rate, MaxGap: d.maxGap.Seconds()}
	d.println(d.paint.colour(bold, fmt.Sprintf("Broker %s, master %s, %d nodes. %g messages a second on %s.", st.Broker, st.Master, st.Replicas, d.rate, d.destination)))
	d.println(fmt.Sprintf("Plan: %v of steady traffic; %s; %v more. About %v%s.", drillBefore, f.Plan, drillAfter, drillBefore+f.Duration+drillAfter+time.Second, f.DurationNote))
	canary, err := drill.StartCanary(ctx, drill.Options{URL: d.url, Destination: d.destination, Rate: d.rate,
		Producer: d.options(1), Consumer: d.options(2), ConnectTimeout: drillConnect})
	if err != nil {
		return nil, err
	}
	failure := d.runPhases(ctx, canary, f)
	drainTimeout := drillDrain
	if ctx.Err() != nil {
		failure, drainTimeout = nil, drillConnect/3
		if d.watch == 0 { // Ctrl-C is a regular end only for --watch
			failure = errors.New("the drill was interrupted")
		}
	}
	canary.Finish(drainTimeout, s)
	s.Duration = time.Since(s.Time).Seconds()
	s.Evaluate(failure)
	d.masterAfter(nodes, s)
	// Ctrl-C has ended ctx; the queue goes all the same.
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), drillConnect)
	defer cancel()
	return s, canary.DeleteQueue(cleanup)
}

// through is the time from the first message to the last.
func (d *drillRun) runPhases(ctx context.Context, c *drill.Canary, f *drill.Fault) error {
	reporting, done := context.WithCancel(ctx)
	var report sync.WaitGroup
	report.Go(func() { d.report(reporting, c) })
	defer report.Wait()
	defer done()

	d.setRemaining(drillBefore + f.Duration + drillAfter + time.Second)
	if err := sleep(ctx, drillBefore); err != nil {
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
		return fmt.Errorf("nothing is confirmed %v after the fault: %w", d.timeout, err)
	}
	d.println(fmt.Sprintf("messages are confirmed; %v more", drillAfter))
	d.setRemaining(drillAfter)
	return sleep(ctx, drillAfter)
}

func (d *drillRun) setRemaining(t time.Duration) { d.endTime.Store(time.Now().Add(t).UnixNano()) }

func (d *drillRun) report(ctx context.Context, c *drill.Canary) {
	d.progress(ctx, func(float64) string {
		s := c.Progress()
		text := fmt.Sprintf("%d sent, %d confirmed, longest gap %v, of deliveries %v", s.Sent, s.Confirmed,
			drill.Seconds(s.ConfirmGap), drill.Seconds(s.DeliveryGap))
		if ends := d.endTime.Load(); ends != 0 {
			text += fmt.Sprintf("; %v left", max(0, time.Until(time.Unix(0, ends))).Round(time.Second))
		}
		return text
	})
}

// masterAfter names the master as a node of this machine knows it. If none
// answers, the address that the producer had last stays.
func (d *drillRun) masterAfter(nodes []*console.Client, s *drill.Score) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if answers, _, _ := queryStatus(ctx, nodes); len(answers) > 0 {
		if m := bestInformed(answers).Master; m != "" {
			s.MasterAfter = m
		}
	}
}

// keep adds the score to the history.
func (d *drillRun) saveScore(s *drill.Score) error {
	file, err := d.historyFile(d.history)
	if err != nil {
		return err
	}
	return drill.AppendHistory(file, s)
}

// print shows the score and the verdict.
func printScore(out io.Writer, s *drill.Score) error {
	paint := paintFor(out)
	count := strconv.Itoa
	rows := [][]string{
		{"longest gap without a confirmation", drill.Seconds(s.ConfirmGap).String()},
		{"longest gap without a delivery", drill.Seconds(s.DeliveryGap).String()},
		{"sent", count(s.Sent)},
		{"confirmed", count(s.Confirmed)},
		{"unknown", count(s.Unknown)},
		{"refused", count(s.Refused)},
		{"lost", count(s.Lost)},
		{"doubled, with the mark (allowed)", count(s.Redelivered)},
		{"doubled, without the mark", count(s.Doubled)},
		{"doubled, though acknowledged", count(s.DoubledAcked)},
		{"out of order", count(s.OutOfOrder)},
		{"master before", s.MasterBefore},
		{"master after", s.MasterAfter},
	}
	if err := printTable(out, []string{"SCORE OF " + s.Drill, s.Fault}, rows, nil); err != nil {
		return err
	}
	verdict := paint.colour(green, "fine: nothing lost, doubled or out of order, and no gap above "+drill.Seconds(s.MaxGap).String())
	if !s.OK {
		verdict = paint.colour(red, "not fine: "+strings.Join(s.Problems, "; "))
	}
	if s.OK && s.MasterBefore == s.MasterAfter {
		verdict += "\nthe master is the same as before, so this score does not prove that a failover works"
	}
	_, err := fmt.Fprintf(out, "\n%s\n", verdict)
	return err
}
