package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cli/amqtask"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message/spelling"
)

// activeMQTaskCommands returns a command for each of ActiveMQ's administrative tasks.
func activeMQTaskCommands() []*cobra.Command {
	var all []*cobra.Command
	for _, task := range amqtask.Tasks() {
		all = append(all, &cobra.Command{
			Use: task.Name, Short: task.Summary, GroupID: "task", DisableFlagParsing: true,
			Long: task.Summary + `.

The options are those of ActiveMQ: -Q<type>=<name>, -xQ<type>=<name>, --objname, --xobjname,
--view, --msgsel, -V<header|custom|body>, --invoke and --reset. Use --config, --data or --url to
select the node. The task purge also takes --dry-run and --force, like 'quorate queue purge', but
it keeps the history.`,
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
	s.remote = &remote{flag: func(name string) string { return opts.Remote[name] }, command: c, brokerLogin: true}
	if byURL, _ := s.remote.selected(s.namesLocal()); byURL && (opts.PID != 0 || len(opts.Addresses) > 0) { // clients reports the error
		return usagef("--pid, --jmxurl and --amqurl name a node of this machine, but --url or %s selects another: omit one of them", config.URLVariable)
	}
	if opts.PID != 0 {
		if err := s.requireProcess(c.Context(), opts.PID); err != nil {
			return err
		}
	}
	for _, addresses := range opts.Addresses {
		err := s.requireAddress(c.Context(), addresses, opts.PID != 0 || s.namesLocal())
		if err != nil && task.Changes(opts) {
			return err
		} else if _, ok := errors.AsType[usageError](err); ok {
			fmt.Fprintf(c.ErrOrStderr(), "warning: %v\n", err)
		}
	}
	err = task.Run(c.Context(), taskEnv(s, c.OutOrStdout()), opts)
	if _, ok := errors.AsType[amqtask.UsageError](err); ok {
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

// requireAddress returns an error if the local addresses of a URL denote another broker than a selected node.
// explicit means that an option has selected the node.
func (s *sockets) requireAddress(ctx context.Context, addresses []string, explicit bool) error {
	clients, err := s.clients()
	if err != nil {
		return err
	}
	answers, _, err := queryStatus(ctx, clients)
	if len(answers) == 0 {
		return err
	}
	named := func(own string) bool {
		return slices.ContainsFunc(addresses, func(a string) bool { return strings.HasSuffix(own, a[strings.LastIndexByte(a, ':'):]) })
	}
	for _, st := range answers {
		if named(st.Console) || slices.ContainsFunc(st.Connectors, func(c console.Connector) bool { return named(c.Address) }) {
			return nil
		}
	}
	address := addresses[len(addresses)-1] // a JMX URL ends with its registry
	other := usagef("%s is not an address of the selected node: omit the URL, and select the node with --config or --data", address)
	if !explicit {
		ports, err := s.jmxPorts()
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(ports, named) {
			return other
		}
	}
	// A node opens no JMX port. The listener can be the ActiveMQ whose configuration the node has copied.
	if conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address); err == nil {
		conn.Close()
		return other
	}
	return nil
}

// jmxPort matches a JMX port in activemq.xml or in a JVM option. It also matches XML comments, to skip them.
var jmxPort = regexp.MustCompile(`(?s)<!--.*?-->|(?:\bconnectorPort\s*=\s*["']|\.jmxremote\.port=)([^"'\s]+)`)

// jmxPorts returns the JMX ports that ActiveMQ would have with the selected configuration, each as ":PORT".
func (s *sockets) jmxPorts() (ports []string, err error) {
	src, err := s.sources()
	if err != nil {
		return nil, err
	}
	cfg, err := config.Locate(src)
	if err != nil {
		return nil, err
	}
	var document []byte
	if cfg.File != "" {
		if document, err = os.ReadFile(cfg.File); err != nil {
			return nil, err
		}
	}
	for _, m := range jmxPort.FindAllStringSubmatch(string(document)+strings.Join(src.Options, " "), -1) {
		if m[1] != "" {
			port, _ := config.Expand(src, m[1]) // an undefined port matches no URL
			ports = append(ports, ":"+port)
		}
	}
	if ports == nil {
		return []string{":1099"}, nil
	}
	return ports, nil
}

// taskEnv connects a task to the master among the nodes of s.
func taskEnv(s *sockets, out io.Writer) amqtask.Env {
	return amqtask.Env{
		Out: out, API: s.api, Escape: printable, SplitName: spelling.Split, NameToChange: s.nameToChange,
		Jolokia: func(ctx context.Context, request, response any) error {
			return s.onMaster(ctx, func(m *console.Client) error { return m.Ask(ctx, http.MethodPost, "/api/jolokia", request, response) })
		},
	}
}
