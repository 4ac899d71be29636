package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/storage/disk"
)

// consoleName is the name of the subcommand that every node process runs, including a background
// node that "quorate start" has launched.
const consoleName = "console"

func consoleCommand(world node.World) *cobra.Command {
	c := &cobra.Command{
		Use:   consoleName + " [xbean:file:FILE]",
		Short: "Run a node in the foreground",
		Long: `Runs a node in the foreground and writes its log to standard output.

The first SIGINT or SIGTERM stops the node gracefully: a master transfers leadership to a
slave, disconnects its clients and exits. A second signal terminates the process immediately.
SIGHUP reopens the log file. If the node has no log file or runs in a terminal, SIGHUP stops it.`,
	}
	s := settingsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, report, err := s.load(args)
		if err != nil {
			if located, unknown := s.locate(args); unknown == nil {
				logExit(located, err)
			}
			return err
		}
		world := world
		world.Reload = func() (*config.Config, error) {
			cfg, _, err := s.load(args)
			return cfg, err
		}
		if _, err := daemon.Program(); err == nil { // before an upgrade can move the binary
			world.CheckRestart = (&launch{flags: s, args: args, name: os.Args[0]}).checkRestart
		}
		err = runNode(c.Context(), world, cfg, report, s)
		if errors.Is(err, node.ErrAgain) {
			err = daemon.Reexec()
		}
		logExit(cfg, err)
		return err
	}
	return c
}

// logExit adds the error that ends a node to the configured log file, which standard error does not reach.
func logExit(cfg *config.Config, cause error) {
	_, running := errors.AsType[*daemon.RunningError](cause) // the file belongs to the running node
	if cause == nil || running || cfg.Log.File == "" {
		return
	}
	if log, closeLog, err := logging.Open(cfg.Log.Format, "error", cfg.Log.File); err == nil {
		defer closeLog()
		log.Error("The node exits", logging.ComponentKey, "quorate.node", "error", cause)
	}
}

// runNode runs a node until it is stopped or fails. s has loaded cfg.
func runNode(ctx context.Context, world node.World, cfg *config.Config, report *config.Report, s *settings) error {
	if err := disk.MakeDir(vfs.Default, cfg.DataDir, 0o755); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	pid, err := daemon.LockPIDFile(cfg.PIDFile)
	if err != nil {
		return err
	}
	defer pid.Release()
	if err := errors.Join(node.FreeDiskSpace(world, &cfg.Store), pid.Write()); err != nil {
		return err
	}
	if cfg.PIDCopy != "" && cfg.PIDCopy != cfg.PIDFile {
		remove, err := daemon.CopyPID(cfg.PIDCopy)
		if err != nil {
			return err
		}
		defer remove()
	}
	if cfg.Zone != nil {
		time.Local = cfg.Zone
	}
	world.LogLevel = new(slog.LevelVar)
	log, closeLog, err := daemon.OpenLog(cfg, asActiveMQ(), world.LogLevel)
	if err != nil {
		return fmt.Errorf("log: %w", err)
	}
	defer closeLog()
	if err := checkAgainstLastStart(cfg); err != nil {
		return err
	}
	configLog := log.With(logging.ComponentKey, "quorate.config")
	if lost := lostSinceLastStart(cfg); lost != "" {
		configLog.Warn("The node lacks or weakens settings of its last start", "settings", lost)
	}
	if err := recordStart(cfg); err != nil { // a node must start on a full disk
		log.Warn("Cannot record the settings of this start", "error", err)
	}
	if unread := s.installed.unread; unread != "" {
		configLog.Warn("A configuration file is not read, so its logins and other settings do not apply", "reason", unread)
	}
	for _, f := range report.Warnings() {
		configLog.Warn(report.Text(f))
	}
	platform.RelaxTimers()
	defer limits.LimitProcess(cfg.MemoryLimit, cfg.GrantedMemory(), log.With(logging.ComponentKey, "quorate.node"))()
	n, err := node.New(world, cfg, report, log, Version)
	if err != nil {
		return err
	}
	client := console.NewClient(cfg.AdminSocket)
	endNotices := daemon.NotifySystemd(func(ctx context.Context) (string, error) {
		st, err := client.Status(ctx)
		return describeState(st), err
	})
	output := daemon.OutputFile(cfg)
	err = runUntilSignal(ctx, n, cfg.StopTimeout, log, daemon.FindLogFiles(cfg.Log.File, output), output)
	endNotices(errors.Is(err, node.ErrAgain))
	return err
}

// runner is the part of a node that runUntilSignal uses.
type runner interface {
	Run(ctx context.Context) error // returns when ctx ends or a stop is complete
	Stop()                         // begins a graceful stop
}

// runUntilSignal runs n and handles signals. The first signal starts a graceful stop. If that stop
// takes longer than limit, the node's context is cancelled. A second signal returns immediately. If
// there are log files, SIGHUP reopens them instead of stopping the node.
func runUntilSignal(ctx context.Context, n runner, limit time.Duration, log *slog.Logger, files daemon.LogFiles, output string) error {
	log = log.With(logging.ComponentKey, "quorate.node")
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	if len(files) > 0 || !signal.Ignored(syscall.SIGHUP) { // log rotation must work under nohup too
		signal.Notify(signals, syscall.SIGHUP)
	}
	defer signal.Stop(signals)

	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	var stopDeadline <-chan time.Time
	rotation := time.NewTicker(10 * time.Second)
	defer rotation.Stop()
	for stopping := false; ; {
		select {
		case err := <-ended:
			return err
		case <-rotation.C:
			if err := files.Rotate(output, daemon.MaxLogSize); err != nil {
				log.Error("cannot rotate the log file", "error", err)
			}
		case sig := <-signals:
			if sig == syscall.SIGHUP && len(files) > 0 {
				if err := files.Reopen(); err != nil {
					log.Error("cannot reopen the log file; logging continues in the old file", "error", err)
				} else {
					log.Info("reopened the log file")
				}
				continue
			}
			if stopping {
				log.Warn("exiting immediately", "signal", sig.String())
				return exit(130)
			}
			stopping = true
			log.Info("stopping gracefully; a second signal exits immediately", "signal", sig.String())
			stopDeadline = time.After(limit)
			n.Stop()
		case <-stopDeadline:
			log.Warn("the graceful stop timed out; stopping now", "limit", limit)
			cancel()
		}
	}
}
