package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/storage/disk"
)

func restartCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "restart [xbean:file:FILE]",
		Short: "Restart a node, or start it if it is not running",
		Long: `Stops a node gracefully and starts it again. If no configuration file is given, the node is
started with its previous command line, so 'quorate restart --data DIR' is enough. Flags that
are given here override the previous values.

The node keeps running if the configuration is invalid, or if a change in its files would
drop pending messages. With a configuration file, the previous flags and variables do not apply.
The node keeps running if its logins, TLS, cluster access or bin depend on an omitted one.
The exit status is that of 'quorate start'.`,
	}
	s := settingsOf(c)
	var wait time.Duration
	periodVar(c.Flags(), &wait, "wait", 10*time.Second, "how long to wait until the node is ready")
	ready := c.Flags().Bool("ready", false, "exit with status 1 if the node is not ready after --wait")
	force := c.Flags().Bool("force", false, "restart even if the changes drop pending messages or previous settings")
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx, out := c.Context(), c.OutOrStdout()
		cfg, err := s.locate(args)
		if err != nil {
			return err
		}
		pid, err := daemon.FindProcess(ctx, cfg)
		if errors.Is(err, console.ErrNotRunning) {
			if in := s.installed; in != nil && in.hidden != nil && hasStore(in.hidden) && !exists(cfg.Store.Dir) {
				return fmt.Errorf("with these addresses, a new node would start without the messages and logins of %s: add --config or --data, or use quorate start", in.hidden.File)
			}
			return startResult(start(ctx, out, cfg, s.arguments(args), wait), *ready)
		}
		if err != nil {
			return err
		}
		var old origin
		before, err := launchOf(pid)
		if err == nil {
			old, err = before.origin(ctx)
		}
		unknown := err
		var next *config.Config // nil if the node keeps its configuration file
		if !s.named {
			if _, ok := errors.AsType[usageError](err); ok {
				return err
			} else if err != nil {
				return fmt.Errorf("cannot repeat the node's original command line; specify its flags or --config: %w", err)
			}
			if before.flags.file == "" && len(before.args) == 0 && configuredByFlags(&config.Sources{Flags: s.changed()}) {
				before.flags.file = old.File // these flags would end the search for it
			}
			before.flags.override(s)
			before.warnOfIgnored(c.ErrOrStderr(), os.Environ(), old.Sources)
			err = before.start(ctx, c.ErrOrStderr(), "--dry-run")
		} else if next, _, err = s.load(args); err == nil {
			next.AdminSocket = cmp.Or(old.Socket, cfg.AdminSocket) // the checks ask the running node
			err = checkStart(ctx, next)
		}
		switch _, exited := errors.AsType[exit](err); {
		case exited: // the check has printed the reason
			err = errors.New("the configuration is invalid")
		case err != nil || *force:
		case next == nil: // the files are read in the node's directory and environment
			err = before.start(ctx, c.ErrOrStderr(), "--dry-run", "--"+checkDropsFlag)
		case errors.Is(unknown, fs.ErrNotExist): // only Linux shows the inputs of a process
			err = checkDrops(ctx, c.ErrOrStderr(), next)
		case unknown != nil:
			err = fmt.Errorf("cannot check whether the restart omits settings, so it needs --force: %s", printable(unknown.Error()))
		default:
			err = errors.Join(checkOmitted(c.ErrOrStderr(), old.Sources, s.src), checkDrops(ctx, c.ErrOrStderr(), next))
		}
		if err != nil {
			fmt.Fprintln(out, "the node keeps running")
			return err
		}
		if err := stop(ctx, out, cfg); err != nil {
			return err
		}
		if next != nil {
			return startResult(start(ctx, out, cfg, s.arguments(args), wait), *ready)
		}
		return before.start(ctx, out, "--wait="+wait.String(), "--ready="+strconv.FormatBool(*ready))
	}
	return c
}

// checkStart returns the error with which a start would fail, as far as that is known while the node runs.
func checkStart(ctx context.Context, cfg *config.Config) error {
	if _, err := node.Messaging(cfg); err != nil {
		return err
	}
	if err := checkAgainstLastStart(cfg); err != nil {
		return err
	}
	if dir := filepath.Dir(cfg.Log.File); dir != cfg.DataDir { // a start creates the data directory
		if info, err := os.Stat(dir); err != nil || !info.IsDir() {
			return fmt.Errorf("log: %s is not a directory", dir)
		}
	}
	if info, err := os.Stat(cfg.Log.File); err == nil && (info.IsDir() || info.Mode().IsRegular()) { // opening a pipe could block
		f, err := os.OpenFile(cfg.Log.File, os.O_WRONLY|os.O_APPEND, 0)
		if err == nil {
			err = f.Close()
		}
		if err != nil {
			return fmt.Errorf("log: %w", err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(2*time.Second))
	defer cancel()
	st, err := console.NewClient(cfg.AdminSocket).Status(ctx)
	switch last := lastStart(cfg); {
	case err != nil:
	case cfg.Store.Replicas == 1 && st.Replicas > 1 && len(st.Members) > 0 && st.Store.Directory == cfg.Store.Dir:
		return fmt.Errorf("the store belongs to a cluster of %d nodes, but the configuration names no other nodes: keep peers or zkAddress", st.Replicas)
	case cfg.Store.Replicas == 1: // in a cluster, the master may rightly hold the client addresses of this node
		return checkNewPorts(cfg.Transports, st.Connectors)
	case last.Store != "" && last.Bind != cfg.Store.Bind:
		return checkNewPorts([]config.Connector{{Name: "for replication", Bind: cfg.Store.Bind}}, []console.Connector{{Address: last.Bind}})
	}
	return nil
}

// checkNewPorts returns an error if a connector cannot listen on a port that the node does not hold now.
func checkNewPorts(next []config.Connector, held []console.Connector) error {
	for _, t := range next {
		port := t.Bind[max(strings.LastIndex(t.Bind, ":"), 0):]
		if slices.ContainsFunc(held, func(c console.Connector) bool { return strings.HasSuffix(c.Address, port) }) {
			t.Bind = strings.TrimSuffix(t.Bind, port) + ":0" // the host may be new
		}
		l, err := net.Listen("tcp", t.Bind)
		if err == nil {
			err = l.Close()
		}
		if err != nil {
			return fmt.Errorf("connector %s: %w", t.Name, err)
		}
	}
	return nil
}

// The hidden flags that add checkDrops and checkRequired to "quorate start --dry-run". A running node passes them to the
// program of the next release, so their names must stay.
const (
	checkDropsFlag    = "check-drops"
	checkRequiredFlag = "check-required"
)

// checkDrops returns an error if the running node would drop or abandon pending messages with next.
func checkDrops(ctx context.Context, warnings io.Writer, next *config.Config) error {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(5*time.Second))
	defer cancel()
	socket := console.NewClient(next.AdminSocket)
	if dir := abandonedStore(ctx, socket, next); dir != "" {
		return fmt.Errorf("the node would leave its messages in %s, and use an older or empty store in %s: "+
			"specify the --config and the flags that it runs with, or add --force", dir, next.Store.Dir)
	}
	lines, err := node.AskDrops(ctx, socket, next)
	if err != nil { // a node that cannot answer must still be restartable
		fmt.Fprintln(warnings, "warning: cannot check whether the restart drops pending messages: "+printable(err.Error()))
	}
	if len(lines) == 0 {
		return nil
	}
	text := "the changes would drop pending messages, so the restart needs --force:"
	for _, line := range lines {
		text += "\n" + printable(line)
	}
	return errors.New(text)
}

// abandonedStore returns the running node's store directory if next replaces it, unless the store is known to be empty.
func abandonedStore(ctx context.Context, socket *console.Client, cfg *config.Config) string {
	st, err := socket.Status(ctx)
	if last := lastStart(cfg); err != nil && last.Data == cfg.DataDir && last.Bind == "" { // a single node hangs, or is opening its store
		st, err = console.Status{Store: console.Store{Directory: last.Store}}, nil
	}
	next := cfg.Store
	if err != nil || st.Store.Directory == next.Dir || st.Replicas > 1 && next.Replicas > 1 { // a cluster member receives a snapshot
		return ""
	}
	old, err := os.Stat(filepath.Join(st.Store.Directory, disk.LogDir))
	if log, _ := os.Stat(filepath.Join(next.Dir, disk.LogDir)); log != nil && (err != nil || os.SameFile(old, log)) {
		return "" // the store was moved, or has two names
	}
	var o api.Overview
	if st.Store.Queues == 0 && socket.Ask(ctx, "GET", "/api/v1/overview", nil, &o) == nil && o.Scheduled == 0 && o.Bin.Used == 0 {
		return ""
	}
	return st.Store.Directory
}
