package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/migrate/amqstore"
	"github.com/quorate/quorate/internal/storage/disk"
)

// pollInterval is how often a command checks the state of a node while it waits.
const pollInterval = 100 * time.Millisecond

// startWait is the default of --wait. A node that has not opened its socket by then has failed to start.
const startWait = 10 * time.Second

func startCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "start [xbean:file:FILE]",
		Short: "Start a node in the background",
		Long: `Starts a node in the background and waits until it is ready. A master is ready when it serves
clients, and a slave is ready when it has caught up with the master.
The log is in the data directory.

A node that is still waiting for other nodes keeps running, and the exit status is 0, or 1 with
--ready. The status is 1 if the node exits, or has opened no socket after a --wait of at least ten
seconds. It is also 1 if the node has a problem that needs an operator, such as a port in use, no
usable connector, a peer that refuses it or an unreachable ZooKeeper; the node then keeps running
and retries. Without a connector, the command returns at once. In a systemd service, only --ready
gives status 1 while the node runs.`,
	}
	s := settingsOf(c)
	var wait time.Duration
	periodVar(c.Flags(), &wait, "wait", startWait, "how long to wait until the node is ready")
	ready := c.Flags().Bool("ready", false, "exit with status 1 if the node is not ready after --wait; use this in a rolling restart")
	dryRun := c.Flags().Bool("dry-run", false, "check the configuration and the flags, but start no node")
	drops := c.Flags().Bool(checkDropsFlag, false, "with --dry-run, fail if the changes would drop pending messages of the running node")
	c.Flags().Lookup(checkDropsFlag).Hidden = true
	required := c.Flags().Bool(checkRequiredFlag, false, "with --dry-run, fail if the node would lack logins or permissions that its cluster requires")
	c.Flags().Lookup(checkRequiredFlag).Hidden = true
	sources := c.Flags().Bool(printSourcesFlag, false, "encode the sources of the configuration for quorate restart, but start no node")
	c.Flags().Lookup(printSourcesFlag).Hidden = true
	c.RunE = func(c *cobra.Command, args []string) error {
		if *sources {
			return s.printSources(c.OutOrStdout(), args)
		}
		cfg, report, err := s.load(args)
		switch {
		case err != nil:
			return err
		case *dryRun:
			setResult(c.Context(), map[string]string{"configuration": cfg.File, "data": cfg.DataDir, "store": cfg.Store.Dir})
			if err = checkStart(c.Context(), cfg); err == nil && *required {
				err = checkRequired(c.Context(), cfg)
			}
			if err != nil || !*drops {
				return err
			}
			return checkDrops(c.Context(), c.ErrOrStderr(), cfg)
		}
		s.printSummary(c.OutOrStdout(), cfg, report)
		return startResult(start(c.Context(), c.OutOrStdout(), cfg, s.arguments(args), wait), *ready)
	}
	return c
}

func stopCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "stop [xbean:file:FILE]",
		Short: "Stop a node",
		Long: `Stops a node gracefully: a master transfers leadership to a slave, disconnects its clients and
exits. A node that is still running after --stop-timeout is killed. No confirmed persistent
message is lost in either case.

The command warns if the cluster has no quorum without this node, or if the transfer would discard
a backlog. On a terminal, it then waits five seconds for Ctrl-C.`,
	}
	s := settingsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := s.locate(args)
		if err != nil {
			return err
		}
		return stop(c.Context(), c.OutOrStdout(), cfg)
	}
	return c
}

func statusCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "status [xbean:file:FILE]",
		Short: "Show whether a node is running, and its role",
		Long: `Shows whether a node is running. The exit status is 0 if it is running, and 1 otherwise.
With --ready, the exit status is 0 only for a master that serves clients or a slave that
has caught up with the master.`,
	}
	s := settingsOf(c)
	ready := c.Flags().Bool("ready", false, "also exit with status 1 if the node is running but not ready")
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := s.locate(args)
		if err != nil {
			return err
		}
		return status(c, cfg, *ready)
	}
	return c
}

func status(c *cobra.Command, cfg *config.Config, ready bool) error {
	ctx, cancel := context.WithTimeout(c.Context(), timing.Timeout(5*time.Second))
	defer cancel()
	st, err := console.NewClient(cfg.AdminSocket).Status(ctx)
	pid, running := daemon.RunningPID(cfg.PIDFile)
	var code error
	if ready && !st.InService() {
		code = exit(1)
	}
	switch {
	case err == nil:
		return cmp.Or(presentf(c, st, "%s: %s", runningText(st.PID), describeState(st)), code)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("this user has no permission to check whether a node is running: %w", err)
	case !running && daemon.Unreachable(err):
		return fmt.Errorf("cannot determine whether a node is running: %w", err)
	case running:
		st = console.Status{PID: pid, Reason: "the node does not respond: " + err.Error(), Fault: true}
		return cmp.Or(presentf(c, st, "%s, but does not respond on its management socket: %v", runningText(pid), err), code)
	}
	text := "quorate is not running (" + cfg.DataDir + ")"
	if asActiveMQ() {
		text = "ActiveMQ not running"
	}
	st = console.Status{Reason: "no node is running in " + cfg.DataDir}
	return cmp.Or(presentf(c, st, "%s", text), error(printedError{st.Reason, 1}))
}

// runningText returns the status line of a running node. If the program is called activemq, it uses
// ActiveMQ's wording, which monitoring scripts expect.
func runningText(pid int) string {
	if asActiveMQ() {
		return fmt.Sprintf("ActiveMQ is running (pid '%d')", pid)
	}
	return fmt.Sprintf("quorate is running (process %d)", pid)
}

// describeState returns a short description of a node's role and state.
func describeState(st console.Status) string {
	text := string(st.Role)
	switch {
	case st.Role == console.Slave && st.Master != "":
		text += " of " + st.Master
	case st.Role == console.Master && st.Ready && st.Edge == "":
		text += ", serving clients"
	}
	switch st.Edge {
	case console.EdgeAccepting:
		text += ", serving clients"
	case console.EdgeDraining, console.EdgeDrained:
		text += ", " + string(st.Edge)
	}
	if !st.Ready && st.Reason != "" {
		text += ": " + st.Reason
	}
	return text
}

// printSummary prints the configuration file and the store that a node is about to use, and the
// Java options that have no effect.
func (s *settings) printSummary(out io.Writer, cfg *config.Config, report *config.Report) {
	file := cmp.Or(cfg.File, "none")
	if s.installed.settings != "" {
		file += ", with " + s.installed.settings
	}
	fmt.Fprintln(out, "configuration: "+file)
	if s.installed.unread != "" {
		fmt.Fprintln(out, "  not read: "+s.installed.unread)
	}
	for _, line := range cfg.Summary() {
		fmt.Fprintln(out, "  "+line)
	}
	for _, f := range report.Warnings() {
		if strings.HasPrefix(f.What, "transportConnector") && f.Verdict == config.Ignored {
			fmt.Fprintln(out, "  "+report.Text(f))
		}
	}
	for _, f := range report.Options() {
		fmt.Fprintln(out, "  "+report.Text(f))
	}
	if _, command := amqstore.Leftover(cfg.Store.Dir, cfg.DataDir); command != "" {
		fmt.Fprintln(out, "  found an ActiveMQ store; its messages are not served until you import them (docs/importing.md): "+command)
	}
}

// start runs this binary as a background process in a new session, and waits until its node is
// ready.
func start(ctx context.Context, out io.Writer, cfg *config.Config, args []string, wait time.Duration) error {
	if pid, running := daemon.RunningPID(cfg.PIDFile); running {
		return &daemon.RunningError{PID: pid, Path: cfg.PIDFile}
	}
	ask, cancel := context.WithTimeout(ctx, timing.Timeout(2*time.Second))
	defer cancel()
	if st, err := console.NewClient(cfg.AdminSocket).Status(ask); err == nil { // its answers would count as those of the new node
		return &daemon.RunningError{PID: st.PID, Path: cfg.AdminSocket}
	}
	if lost := lostSinceLastStart(cfg); lost != "" {
		fmt.Fprintln(out, "warning: the node lacks or weakens settings of its last start: "+lost)
	}
	if err := disk.MakeDir(vfs.Default, cfg.DataDir, 0o755); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	name := daemon.OutputFile(cfg)
	log, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return fmt.Errorf("log: %w", err)
	}
	defer log.Close()
	before, err := log.Seek(0, io.SeekEnd)
	if err != nil {
		return fmt.Errorf("log: %w", err)
	}
	bin, err := daemon.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(bin, append([]string{consoleName}, args...)...)
	cmd.Args[0] = calledAs(bin)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = platform.Detached()
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start: %w", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	setResult(ctx, console.Status{PID: cmd.Process.Pid, Reason: "the node has not answered yet"})
	fmt.Fprintf(out, "starting node, process %d, log %s\n", cmd.Process.Pid, cmp.Or(cfg.Log.File, name))
	return awaitReady(ctx, out, cfg, ended, wait, func() { tail(out, name, before) })
}

// awaitReady prints the node's progress until the node is ready, reports a lasting fault or exits, or
// until wait has passed. If the node exits or opens no socket, it calls printLog.
func awaitReady(ctx context.Context, out io.Writer, cfg *config.Config, ended <-chan error, wait time.Duration, printLog func()) error {
	client := console.NewClient(cfg.AdminSocket)
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	lastText, last := "", console.Status{}
	for {
		select {
		case err := <-ended:
			printLog()
			setResult(ctx, nil)
			if err == nil {
				err = errors.New("exit status 0")
			}
			return fmt.Errorf("the node has exited: %w", err)
		case <-ctx.Done():
			if lastText == "" && wait >= startWait && !hasSocket(ctx, client) {
				printLog()
				fmt.Fprintln(out, "the process is running, but has not opened "+cfg.AdminSocket)
				return &notReadyError{console.Status{Fault: true, Reason: "it does not respond"}}
			}
			for _, note := range last.Notes {
				fmt.Fprintf(out, "  note: %s\n", printable(note))
			}
			fmt.Fprintln(out, "the node is running but is not ready yet; it keeps waiting in the background, and 'quorate status --ready' succeeds once it is ready")
			return &notReadyError{last}
		case <-tick.C:
		}
		st, err := client.Status(ctx)
		if err != nil {
			continue // the node has not opened its socket yet
		}
		last = st
		setResult(ctx, st)
		if text := describeState(st); text != lastText {
			lastText = text
			fmt.Fprintf(out, "  %s\n", text)
		}
		if st.Ready {
			fmt.Fprintln(out, "ready")
			return nil
		}
		if st.Lasting {
			fmt.Fprintln(out, "the node is running but cannot become ready; correct its configuration, and restart it")
			return &notReadyError{st}
		}
	}
}

// hasSocket reports whether a node listens on its socket. It answers only when its store is open, which
// can take minutes.
func hasSocket(ctx context.Context, client *console.Client) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timing.Timeout(2*time.Second))
	defer cancel()
	_, err := client.Process(ctx)
	return !errors.Is(err, console.ErrNotRunning)
}

// A notReadyError reports that a node is running but did not become ready in time.
type notReadyError struct{ status console.Status }

// Error implements error.
func (e *notReadyError) Error() string { return "the node is not ready yet: " + e.status.Reason }

// startResult converts the error of start to the result of the command. In a systemd service, a
// node that is not ready yet counts as started, unless ready (--ready) is set. Otherwise systemd
// would kill the node, although the node may only be waiting for a ZooKeeper that becomes available
// a minute later.
func startResult(err error, ready bool) error {
	notReady, ok := errors.AsType[*notReadyError](err)
	if !ok {
		return err
	}
	service := os.Getenv("INVOCATION_ID") != "" && !isTerminal(os.Stdout)
	if ready || notReady.status.Fault && !service {
		return printedError{notReady.Error(), 1}
	}
	return nil
}

// tail prints the data that was appended to a file after the offset from, but only the last 4 KiB.
func tail(out io.Writer, name string, from int64) {
	f, err := os.Open(name)
	if err != nil {
		return
	}
	defer f.Close()
	const limit = 4 << 10
	if info, err := f.Stat(); err == nil && info.Size()-from > limit {
		from = info.Size() - limit
	}
	raw, err := io.ReadAll(io.NewSectionReader(f, from, limit))
	if err == nil {
		out.Write(raw)
	}
}

// A stopResult is the result of stopping a node.
type stopResult struct {
	PID      int               `json:"pid,omitempty"`
	Stopped  bool              `json:"stopped"`
	Killed   bool              `json:"killed"`
	Handover *console.Handover `json:"handover,omitempty"`
}

// stop asks the node to stop and waits until its process has exited. It kills a node that does not
// stop in time.
func stop(ctx context.Context, out io.Writer, cfg *config.Config) error {
	pid, err := daemon.FindProcess(ctx, cfg)
	if errors.Is(err, console.ErrNotRunning) {
		return err
	}
	visible := err == nil
	name := "node"
	exited := func() bool { _, running := daemon.RunningPID(cfg.PIDFile); return !running }
	if visible {
		name = fmt.Sprintf("node, process %d", pid)
		exited = func() bool { return daemon.Exited(pid) }
	}
	if err := warnOfOutage(ctx, out, cfg); err != nil {
		return err
	}
	watch, endWatch := context.WithCancel(ctx)
	defer endWatch()
	report := console.NewClient(cfg.AdminSocket).WatchStop(watch, time.Second)
	ask, cancel := context.WithTimeout(ctx, timing.Timeout(2*time.Second))
	err = console.NewClient(cfg.AdminSocket).Stop(ask)
	cancel()
	switch {
	case err == nil:
	case !visible:
		return fmt.Errorf("%w; the node does not respond on its socket either: %w", daemon.ErrNotVisible, err)
	default: // the node has not opened its socket yet, or it hangs
		if err := platform.Signal(pid, syscall.SIGTERM); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("stop process %d: %w", pid, err)
		}
	}
	result := &stopResult{PID: pid}
	setResult(ctx, result)
	fmt.Fprintf(out, "stopping %s\n", name)
	if waitUntil(ctx, cfg.StopTimeout+2*time.Second, exited) {
		defer time.AfterFunc(time.Second, endWatch).Stop() // the report has arrived, unless the socket belongs to another process
		result.Stopped, result.Handover = true, report()
		printHandover(out, result.Handover)
		fmt.Fprintln(out, "stopped")
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if !visible {
		return fmt.Errorf("the node has not stopped within %v: %w", cfg.StopTimeout, daemon.ErrNotVisible)
	}
	fmt.Fprintf(out, "process %d has not stopped within %v: killing it\n", pid, cfg.StopTimeout)
	if err := platform.Signal(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("kill process %d: %w", pid, err)
	}
	if !waitUntil(ctx, 10*time.Second, exited) {
		return fmt.Errorf("process %d is still running after SIGKILL", pid)
	}
	result.Stopped, result.Killed = true, true
	return nil
}

// warnOfOutage warns if the cluster has no quorum without the node or the stop would discard a backlog, and
// gives a person time to cancel. A prompt would block the scripts that run on a terminal.
func warnOfOutage(ctx context.Context, out io.Writer, cfg *config.Config) error {
	const pause = 5 * time.Second
	ask, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	answers, nodes, _ := queryStatus(ask, []*console.Client{console.NewClient(cfg.AdminSocket)}) // a node that hangs is no part of a quorum
	if len(answers) == 0 {
		return nil
	}
	informed, err := withMaster(ask, answers, nodes)
	outage := outageWarning(informed[0])
	if err != nil {
		outage = cmp.Or(outage, "warning: this may end the quorum: "+err.Error())
	}
	warnings := slices.DeleteFunc([]string{outage, backlogWarning(ask, nodes[0], answers[0])}, func(w string) bool { return w == "" })
	if len(warnings) == 0 {
		return nil
	}
	for _, w := range warnings {
		fmt.Fprintln(out, printable(w))
	}
	if f, ok := out.(*os.File); !ok || !isTerminal(f) {
		return nil
	}
	fmt.Fprintf(out, "press Ctrl-C within %v to keep the node running\n", pause)
	return timing.Sleep(ctx, pause)
}

// backlogWarning returns the warning for a master whose transfer would discard messages, or "".
func backlogWarning(ctx context.Context, c *console.Client, st console.Status) string {
	var p api.Preview
	if st.Role != console.Master || st.Replicas <= 1 || c.Ask(ctx, "POST", "/api/v1/preview/cluster/transfer?force=true", api.Target{}, &p) != nil || !p.Permanent {
		return ""
	}
	return "warning: this discards non-persistent messages, or the backlog of a temporary queue or non-durable subscription"
}

// outageWarning returns the warning for a node that the quorum or the clients need, or "".
func outageWarning(st console.Status) string {
	var connected, others, healthy, drained int
	for _, m := range st.Members {
		if !m.Up || m.Diverged {
			continue
		}
		if connected++; m.MemberName != st.Node {
			if others++; !m.Learning && !m.Damaged && m.Unfit == "" {
				healthy++
			}
			if m.Edge == console.EdgeDraining || m.Edge == console.EdgeDrained {
				drained++
			}
		}
	}
	switch {
	case st.Replicas <= 1 || connected < st.Quorum || others == connected:
		return ""
	case healthy >= st.Quorum && drained == others:
		return "warning: no node accepts clients after this, because the other nodes are drained: see quorate cluster drain --undo"
	case healthy >= st.Quorum:
		return ""
	case others < st.Quorum:
		return fmt.Sprintf("warning: this ends the quorum: the cluster stops serving clients until %d of its %d nodes run again, "+
			"and can lose non-persistent messages and the backlogs of temporary queues and non-durable subscriptions", st.Quorum, st.Replicas)
	}
	return "warning: this may end the quorum: " + strings.Join(unhealthyMembers(st), "; ")
}

// waitUntil polls done, and reports whether it returned true within limit.
func waitUntil(ctx context.Context, limit time.Duration, done func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	tick := time.NewTicker(pollInterval / 2)
	defer tick.Stop()
	for !done() {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
	return true
}
