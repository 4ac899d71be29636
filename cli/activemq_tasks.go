package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/amqtask"
)

// activeMQTaskCommands returns a command for each of ActiveMQ's administrative tasks.
func activeMQTaskCommands() []*cobra.Command {
	var all []*cobra.Command
	for _, task := range amqtask.Tasks() {
		all = append(all, &cobra.Command{
			Use: task.Name, Short: task.Summary, GroupID: "task", DisableFlagParsing: true,
			Long: task.Summary + `.

The options are those of ActiveMQ: -Q<type>=<name>, -xQ<type>=<name>, --objname, --xobjname,
--view, --msgsel, -V<header|custom|body>, --invoke and --reset. Use --config or --data to
select the node. The task purge also takes --dry-run and --force, like 'quorate queue purge'.`,
			RunE: func(c *cobra.Command, args []string) error { return runTask(c, task, args) },
		})
	}
	return all
}

func runTask(c *cobra.Command, task amqtask.Task, args []string) error {
	opts, err := amqtask.Parse(args)
	switch {
	case errors.Is(err, amqtask.ErrHelp):
		return c.Help()
	case errors.Is(err, amqtask.ErrVersion):
		fmt.Fprintln(c.OutOrStdout(), "quorate "+Version)
		return nil
	case err != nil:
		return usageError{err}
	}
	s := &sockets{file: opts.ConfigFile, data: opts.DataDirs}
	if opts.PID != 0 {
		if err := s.requireProcess(c.Context(), opts.PID); err != nil {
			return err
		}
	}
	err = task.Run(c.Context(), taskEnv(s, c.OutOrStdout()), opts)
	if errors.As(err, new(amqtask.UsageError)) {
		return usageError{err}
	}
	return err
}

// requireProcess returns an error unless pid is a selected node. ActiveMQ's tasks use --pid to choose
// among the brokers of a machine.
func (s *sockets) requireProcess(ctx context.Context, pid int) error {
	clients, err := s.clients()
	if err != nil {
		return err
	}
	answers, _, err := queryStatus(ctx, clients)
	if slices.ContainsFunc(answers, func(st console.Status) bool { return st.PID == pid }) {
		return nil
	}
	if err != nil {
		return err
	}
	return usagef("--pid %d is not the selected node: select the node with --config or --data", pid)
}

// taskEnv connects a task to the master among the nodes of s.
func taskEnv(s *sockets, out io.Writer) amqtask.Env {
	return amqtask.Env{
		Out: out, API: s.api, Escape: printable, SplitName: splitName, NameToChange: s.nameToChange,
		Jolokia: func(ctx context.Context, request, response any) error {
			return s.onMaster(ctx, func(m *console.Client) error { return m.Ask(ctx, http.MethodPost, "/api/jolokia", request, response) })
		},
	}
}
