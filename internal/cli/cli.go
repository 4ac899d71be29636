// Package cli implements the quorate command line: its flags, its help and its output.
//
// Each command or group of commands has its own files. The commands that start and stop a node have
// the same names as ActiveMQ's. The other commands manage a cluster, send and receive messages, or
// inspect a configuration or the store of a stopped node. docs/reference/cli.md is generated from the command
// tree.
package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/node"
)

// An exit is an error that only sets the exit status. The command has already printed its result.
type exit int

// Error implements error.
func (e exit) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

// Main runs the command line args and returns the exit status of the process.
func Main(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return Run(ctx, node.World{}, args, stdout, stderr)
}

// Run is like Main, but a node that it starts uses world as its environment.
func Run(ctx context.Context, world node.World, args []string, stdout, stderr io.Writer) int {
	surviveClosedOutput()
	if asksForVersion(args) {
		_, err := fmt.Fprintln(stdout, "quorate", Version)
		return exitStatus(err, stderr)
	}
	root := New(world)
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	addShellCommands(root, args)
	rejectUnknownCommands(root)
	checkUsage(root, args)
	out := &output{stdout: stdout}
	err := root.ExecuteContext(context.WithValue(ctx, outputKey{}, out))
	unprinted := out.finish(args, err)
	return exitStatus(cmp.Or(err, unprinted), stderr)
}

// asksForVersion reports whether args has the flag --version of the root command. Cobra would print another text unless
// it gets a template, and package text/template makes the linker keep every exported method of the program.
func asksForVersion(args []string) bool {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.SetInterspersed(false)
	flags.Bool("json", false, "")
	asked := flags.BoolP("version", "v", false, "")
	return flags.Parse(args) == nil && *asked
}

// addShellCommands adds cobra's commands for help and for completion.
func addShellCommands(root *cobra.Command, args []string) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd(args...)
	for _, c := range root.Commands() {
		if c.Name() == "help" || c.Name() == "completion" {
			withoutJSON(c, "it prints a text for a person or a shell")
		}
	}
}

// exitStatus prints the error of a command, and returns the exit status.
func exitStatus(err error, stderr io.Writer) int {
	code, exited := errors.AsType[exit](err)
	_, misused := errors.AsType[usageError](err)
	_, refused := errors.AsType[*config.RefusedError](err)
	switch {
	case err == nil:
		return 0
	case exited:
		return int(code)
	case isClosedOutput(err):
		return int(exitClosedOutput)
	case errors.Is(err, context.Canceled):
		fmt.Fprintln(stderr, "quorate: "+printable(describeInterruption(err)))
		return int(exitInterrupted)
	case refused:
		fmt.Fprintf(stderr, "%v\nquorate: a node cannot start with this configuration\n", err)
		return 1
	}
	for i, line := range strings.Split(err.Error(), "\n") { // escape each line, because the text may contain names that a client chose
		if i == 0 {
			line = "quorate: " + line
		}
		fmt.Fprintln(stderr, printable(line))
	}
	for line := range strings.Lines(explainPermission(err, os.Geteuid(), inImage(&config.Sources{Environ: os.Environ()}))) {
		fmt.Fprintln(stderr, printable(strings.TrimSpace(line)))
	}
	if _, advised := errors.AsType[advisedError](err); errors.Is(err, console.ErrNotRunning) && !advised {
		fmt.Fprintln(stderr, "if the node is running, select it with --config FILE or --data DIR")
	}
	if switchedUser != "" && errors.Is(err, fs.ErrPermission) {
		fmt.Fprintf(stderr, "the command ran as the user %s instead of root, because ACTIVEMQ_USER is set in the environment or in a file such as /etc/default/activemq\n", switchedUser)
	}
	if misused || strings.HasPrefix(err.Error(), cobraUnknownCommand) {
		return 2
	}
	return 1
}

// A usageError reports an invalid command line. The command has changed nothing. The exit status is
// 2, which no command uses for a result.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// An advisedError already says how to select a node.
type advisedError struct{ error }

func (e advisedError) Unwrap() error { return e.error }

// Package cobra has no types for these errors.
const (
	cobraUnknownCommand = "unknown command"
	cobraArgumentCount  = "arg(s)"
)

// rejectUnknownCommands makes every command group in c report an unknown subcommand as a usage
// error.
func rejectUnknownCommands(c *cobra.Command) {
	for _, sub := range c.Commands() {
		rejectUnknownCommands(sub)
	}
	if !c.HasSubCommands() || c.Runnable() || !c.HasParent() {
		return
	}
	c.SuggestionsMinimumDistance = 2
	c.Annotations = map[string]string{textOnly: "name one of its commands"}
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return c.Help()
		}
		text := fmt.Sprintf("unknown command %q for %q", args[0], c.CommandPath())
		if near := c.SuggestionsFor(args[0]); len(near) > 0 {
			text += "; did you mean " + strings.Join(near, " or ") + "?"
		}
		return usageError{errors.New(text)}
	}
}

// New returns the command tree. The command that runs a node uses world as the node's environment.
func New(world node.World) *cobra.Command {
	root := &cobra.Command{
		Use:   "quorate",
		Short: "A highly available message broker",
		Long: `Quorate is a highly available message broker. All nodes of a cluster hold the same durable
store. One node is the master and serves clients. If it fails, another node takes over.
Quorate reads ActiveMQ's activemq.xml, or can be configured with flags alone.

  quorate demo                                    run three nodes on this machine
  quorate init --nodes node1,node2,node3          write the files of a secure cluster
  quorate start --config conf/activemq.xml        start a node in the background
  quorate cluster status                          show the master and the state of each node
  quorate drill                                   change the master and measure the effect`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       Version,
	}
	addJSONFlag(root)
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return usageError{fmt.Errorf("%w%s; see %s --help", err, explainUnknownURL(c, err), c.CommandPath())}
	})
	root.AddGroup(
		&cobra.Group{ID: "setup", Title: "Setup commands:"},
		&cobra.Group{ID: "node", Title: "Node commands:"},
		&cobra.Group{ID: "cluster", Title: "Cluster commands:"},
		&cobra.Group{ID: "message", Title: "Messaging commands:"},
		&cobra.Group{ID: "file", Title: "Backup, store and configuration commands:"},
		&cobra.Group{ID: "task", Title: "ActiveMQ-compatible tasks:"},
	)
	add := func(group string, commands ...*cobra.Command) {
		for _, c := range commands {
			c.GroupID = group
			root.AddCommand(c)
		}
	}
	add("setup", initCommand(), installCommand(), renewCommand())
	add("node", startCommand(), stopCommand(), restartCommand(), statusCommand(), withoutJSON(consoleCommand(world), "for a log in JSON, use --log-format=json"))
	add("cluster", withoutJSON(demoCommand(), "it shows the logs of its nodes"), clusterCommand(), siteCommand(), doctorCommand(), drillCommand())
	add("message", producerCommand(), consumerCommand(), queueCommand(), topicCommand(), messageCommand(), binCommand(), subscriptionCommand(), connectionCommand(), jobCommand(), transactionCommand(), migrateCommand(), importCommand())
	add("file", backupCommand(), hintingImport(restoreCommand()), configCommand(), explainCommand(), hintingImport(storeCommand()), passwordCommand(), encryptCommand(), decryptCommand())
	for _, task := range activeMQTaskCommands() {
		root.AddCommand(withoutJSON(task, "it has ActiveMQ's options and output"))
	}
	root.AddCommand(exportCommand())
	root.AddCommand(versionCommand())
	rejectUnknownCommands(root)
	if asActiveMQ() {
		likeActiveMQ(root)
	}
	return root
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			v := map[string]string{"version": Version, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH}
			return presentf(c, v, "quorate %s (%s, %s/%s)", Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
		},
	}
}
