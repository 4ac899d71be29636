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
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/durable"
	"github.com/quorate/quorate/internal/amqstore"
	"github.com/quorate/quorate/internal/daemon"
	"github.com/quorate/quorate/internal/platform"
)

// pollEvery is how often a command looks whether a node has got further.
const pollInterval = 100 * time.Millisecond

func startCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "start [xbean:file:FILE]",
		Short: "Start a node in the background",
		Long: `Starts a node in the background, its log in the data directory,
and waits until it is ready: a master that serves, or a slave that follows one.
A node that waits for others to come is left waiting, which is no failure. The exit
code is 1 if the node has ended, or if something keeps it from serving that a person
has to look at: a port that is taken, a ZooKeeper that does not answer. It goes on
trying then. A service of systemd gets 0 as long as the node runs.`,
	}
	s := settingsOf(c)
	var wait time.Duration
	periodVar(c.Flags(), &wait, "wait", 10*time.Second, "how long to wait until the node is ready")
	ready := c.Flags().Bool("ready", false, "exit with 1 unless the node is ready after that time, as a script needs that restarts one node after the other")
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, report, err := s.load(args)
		if err != nil {
			return err
		}
		s.printSummary(c.OutOrStdout(), cfg, report)
		return startResult(start(c.Context(), c.OutOrStdout(), cfg, s.arguments(args), wait), *ready)
	}
	return c
}

func stopCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "stop [xbean:file:FILE]",
		Short: "Stop the node of a data directory",
		Long: `Stops a node gracefully: it hands over to a slave, lets its clients go, and ends.
One that has not ended after --stop-timeout is killed, which loses nothing that
was confirmed.`,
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
		Short: "Tell whether the node runs, and what it is",
		Long: `Tells whether the node of a data directory runs. The exit code is 0 if it does, and 1 if not.
With --ready it is 0 only for a master that serves clients, and for a slave that follows one.`,
	}
	s := settingsOf(c)
	asJSON := c.Flags().Bool("json", false, "print everything that the node knows as JSON")
	ready := c.Flags().Bool("ready", false, "exit with 1 also if the node runs and is not ready")
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := s.locate(args)
		if err != nil {
			return err
		}
		return status(c.Context(), c.OutOrStdout(), cfg, *asJSON, *ready)
	}
	return c
}

func status(ctx context.Context, out io.Writer, cfg *config.Config, asJSON, ready bool) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	st, err := console.NewClient(cfg.AdminSocket).Status(ctx)
	pid, running := daemon.RunningPID(cfg.PIDFile)
	var code error
	if ready && !st.Ready {
		code = exit(1)
	}
	switch {
	case err == nil && asJSON:
		return cmp.Or(printJSON(out, st), code)
	case err == nil:
		fmt.Fprintf(out, "%s: %s\n", runningText(st.PID), describeState(st))
		return code
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("whether a node runs cannot be seen by this user: %w", err)
	case !running && daemon.Unreachable(err):
		return fmt.Errorf("whether a node runs is unknown: %w", err)
	case asJSON && running:
		return cmp.Or(printJSON(out, console.Status{PID: pid, Reason: "the node does not answer: " + err.Error(), Fault: true}), code)
	case asJSON:
		return cmp.Or(printJSON(out, console.Status{Reason: "no node is running in " + cfg.DataDir}), error(exit(1)))
	case running:
		fmt.Fprintf(out, "%s, and does not answer at its socket: %v\n", runningText(pid), err)
		return code
	}
	if asActiveMQ() {
		fmt.Fprintln(out, "ActiveMQ not running")
	} else {
		fmt.Fprintf(out, "quorate is not running (%s)\n", cfg.DataDir)
	}
	return exit(1)
}

// isRunning says so as monitors expect it from the program that was called.
func runningText(pid int) string {
	if asActiveMQ() {
		return fmt.Sprintf("ActiveMQ is running (pid '%d')", pid)
	}
	return fmt.Sprintf("quorate is running (process %d)", pid)
}

// inWords tells a node's state in half a line.
func describeState(st console.Status) string {
	text := string(st.Role)
	switch {
	case st.Role == console.Slave && st.Master != "":
		text += " of " + st.Master
	case st.Role == console.Master && st.Ready:
		text += ", serving clients"
	}
	if !st.Ready && st.Reason != "" {
		text += ": " + st.Reason
	}
	return text
}

// introduce tells which file and which store a node is about to use, and which options of
// Java have no effect.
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
		fmt.Fprintln(out, "  a store of ActiveMQ is there, and its messages are not served until you import them (docs/importing.md): "+command)
	}
}

// start runs this binary again as a process of its own session, and waits until
// the node in it is ready.
func start(ctx context.Context, out io.Writer, cfg *config.Config, args []string, wait time.Duration) error {
	if pid, running := daemon.RunningPID(cfg.PIDFile); running {
		return &daemon.RunningError{PID: pid, Path: cfg.PIDFile}
	}
	if err := durable.MakeDir(vfs.Default, cfg.DataDir, 0o755); err != nil {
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
	fmt.Fprintf(out, "starting node, process %d, log %s\n", cmd.Process.Pid, name)
	return awaitReady(ctx, out, cfg, ended, wait, func() { tail(out, name, before) })
}

// awaitReady reports progress until the node is ready, has ended, or time is
// up. printLog shows what it logged.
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
			if err == nil {
				err = errors.New("exit code 0")
			}
			return fmt.Errorf("the node has ended: %w", err)
		case <-ctx.Done():
			fmt.Fprintln(out, "the node is running, and is not ready yet; see quorate status")
			return &notReadyError{last}
		case <-tick.C:
		}
		st, err := client.Status(ctx)
		if err != nil {
			continue // not there yet
		}
		last = st
		if text := describeState(st); text != lastText {
			lastText = text
			fmt.Fprintf(out, "  %s\n", text)
		}
		if st.Ready {
			fmt.Fprintln(out, "ready")
			return nil
		}
	}
}

// A waitingError says that a node runs and was not ready in time.
type notReadyError struct{ status console.Status }

// Error implements error.
func (e *notReadyError) Error() string { return "the node is not ready yet: " + e.status.Reason }

// started returns what start returns as an exit code. systemd would end the node if the command that
// started it failed, although ZooKeeper may come a minute later.
func startResult(err error, ready bool) error {
	var notReady *notReadyError
	if !errors.As(err, &notReady) {
		return err
	}
	service := os.Getenv("INVOCATION_ID") != "" && !isTerminal(os.Stdout)
	if ready || notReady.status.Fault && !service {
		return exit(1)
	}
	return nil
}

// tail prints the last lines that a file got since an offset.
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

// stop asks the node to stop, and waits until its process is gone.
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
	ask, cancel := context.WithTimeout(ctx, 2*time.Second)
	err = console.NewClient(cfg.AdminSocket).Stop(ask)
	cancel()
	switch {
	case err == nil:
	case !visible:
		return fmt.Errorf("%w; it does not answer here: %w", daemon.ErrNotVisible, err)
	default: // it has not come as far as its socket, or hangs
		if err := platform.Signal(pid, syscall.SIGTERM); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("stop process %d: %w", pid, err)
		}
	}
	fmt.Fprintf(out, "stopping %s\n", name)
	if waitUntil(ctx, cfg.StopTimeout+2*time.Second, exited) {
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
		return fmt.Errorf("process %d is still there", pid)
	}
	return nil
}

// waitUntil reports whether something has come true within a time.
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
