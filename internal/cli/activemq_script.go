package cli

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/console"
)

// When this program is run under the name activemq, it replaces ActiveMQ's start script. It then
// has the same tasks, options and exit statuses as that script.

// unsupportedTasks maps the ActiveMQ tasks that are not implemented to their alternatives.
var unsupportedTasks = map[string]string{
	"create":   "copy bin and conf to another directory, and set ACTIVEMQ_BASE",
	"backup":   "quorate backup",
	"journal":  "quorate store dump",
	"bridge":   "a <networkConnector> in activemq.xml",
	"dumpHeap": "kill -QUIT, which ends the node and writes the stacks of all goroutines to the log",
}

// likeActiveMQ adapts the commands to the behaviour of ActiveMQ's start script.
func likeActiveMQ(root *cobra.Command) {
	root.Use = "activemq"
	for _, c := range root.Commands() {
		run := c.RunE
		switch c.Name() {
		case "start":
			c.RunE = func(c *cobra.Command, args []string) error {
				err := run(c, args)
				if already, ok := errors.AsType[*daemon.RunningError](err); ok {
					return presentf(c, map[string]int{"pid": already.PID}, "INFO: Process with pid '%d' is already running", already.PID)
				}
				return err
			}
		case "stop":
			c.RunE = func(c *cobra.Command, args []string) error {
				err := run(c, args)
				if errors.Is(err, console.ErrNotRunning) {
					return presentf(c, stopResult{Stopped: true}, "ActiveMQ not running")
				}
				return err
			}
		case "producer", "consumer":
			if f := c.Flags().Lookup("broker-url"); f != nil {
				f.DefValue = "failover:(tcp://localhost:61616)"
				_ = f.Value.Set(f.DefValue)
			}
		}
	}
	root.AddCommand(killCommand())
	for name, instead := range unsupportedTasks {
		root.AddCommand(&cobra.Command{Use: name, Hidden: true, DisableFlagParsing: true, RunE: func(*cobra.Command, []string) error {
			return usageError{fmt.Errorf("ActiveMQ's task %s is not supported. Alternative: %s", name, instead)}
		}})
	}
}

func killCommand() *cobra.Command {
	c := &cobra.Command{Use: "kill [xbean:file:FILE]", Short: "Terminate the node immediately with SIGKILL", GroupID: "node"}
	s := settingsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := s.locate(args)
		if err != nil {
			return err
		}
		pid, err := daemon.FindProcess(c.Context(), cfg)
		if errors.Is(err, console.ErrNotRunning) {
			return presentf(c, stopResult{Stopped: true}, "INFO: not running, nothing to do")
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "INFO: sending SIGKILL to pid '%d'\n", pid)
		err = platform.Signal(pid, syscall.SIGKILL)
		setResult(c.Context(), stopResult{PID: pid, Stopped: err == nil, Killed: err == nil})
		return err
	}
	return c
}
