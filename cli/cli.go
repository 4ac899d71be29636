// Package cli is the command line: one file for each command or family of
// commands. Commands that run a node are called as ActiveMQ's are; the others
// look at a cluster, at a store that is not in use, or at a configuration, or
// send and receive messages.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
)

// Version is set by make. A program that "go install" has built knows its module's.
var Version = "dev"

func init() {
	if info, ok := debug.ReadBuildInfo(); ok {
		Version = versionOf(Version, info)
	}
}

// versionOf returns the version that was set by the build, else the one of the module.
func versionOf(set string, info *debug.BuildInfo) string {
	if v := info.Main.Version; set == "dev" && v != "" && v != "(devel)" {
		return v
	}
	return set
}

// An exit is an error that only sets the code of the process, since everything
// has been said.
type exit int

// Error implements error.
func (e exit) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// Main runs the command that args name and gives the exit code of the process.
func Main(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return Run(ctx, node.World{}, args, stdout, stderr)
}

// Run is Main with a node that lives in the given world.
func Run(ctx context.Context, world node.World, args []string, stdout, stderr io.Writer) int {
	root := New(world)
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	root.InitDefaultCompletionCmd(args...)
	rejectUnknownCommands(root)
	checkUsage(root)
	err := root.ExecuteContext(ctx)
	var code exit
	var misused usageError
	var refused *config.RefusedError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &code):
		return int(code)
	case errors.Is(err, context.Canceled):
		fmt.Fprintln(stderr, "quorate: "+printable(strings.NewReplacer(context.Canceled.Error(), "interrupted", "\n", "; ").Replace(err.Error())))
		return int(exitInterrupted)
	case errors.As(err, &refused):
		fmt.Fprintf(stderr, "%v\nquorate: a node does not start with this configuration\n", err)
		return 1
	}
	for i, line := range strings.Split(err.Error(), "\n") { // which may have a name that a client chose
		if i == 0 {
			line = "quorate: " + line
		}
		fmt.Fprintln(stderr, printable(line))
	}
	if errors.As(err, &misused) || strings.HasPrefix(err.Error(), "unknown command") {
		return 2
	}
	return 1
}

// A usageError is a command line that means nothing, so that nothing was done. The exit code
// is 2, which no answer of a command has.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// strict makes commands that only hold others refuse names that they do not know.
func rejectUnknownCommands(c *cobra.Command) {
	for _, sub := range c.Commands() {
		rejectUnknownCommands(sub)
	}
	if !c.HasSubCommands() || c.Runnable() || !c.HasParent() {
		return
	}
	c.SuggestionsMinimumDistance = 2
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

// New gives the tree of commands. The one that runs a node does so in world.
func New(world node.World) *cobra.Command {
	root := &cobra.Command{
		Use:   "quorate",
		Short: "A highly available message broker",
		Long: `Quorate is a highly available message broker. Nodes hold the same durable store;
one of them is the master and serves clients, and another takes over when it dies.
It is configured by ActiveMQ's activemq.xml, or by flags alone.

  quorate demo                                    three nodes on this machine
  quorate start --config conf/activemq.xml        a node in the background
  quorate cluster status                          who is master, who is missing
  quorate drill                                   exercise a failover, get a score`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       Version,
	}
	root.SetVersionTemplate("quorate {{.Version}}\n")
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return usageError{fmt.Errorf("%w; see %s --help", err, c.CommandPath())}
	})
	root.AddGroup(
		&cobra.Group{ID: "node", Title: "A node:"},
		&cobra.Group{ID: "cluster", Title: "A cluster:"},
		&cobra.Group{ID: "message", Title: "Messages:"},
		&cobra.Group{ID: "file", Title: "Files:"},
		&cobra.Group{ID: "task", Title: "As in ActiveMQ:"},
	)
	add := func(group string, commands ...*cobra.Command) {
		for _, c := range commands {
			c.GroupID = group
			root.AddCommand(c)
		}
	}
	add("node", startCommand(), stopCommand(), restartCommand(), statusCommand(), consoleCommand(world))
	add("cluster", demoCommand(), clusterCommand(), siteCommand(), drillCommand())
	add("message", producerCommand(), consumerCommand(), queueCommand(), topicCommand(), messageCommand(), binCommand(), subscriptionCommand(), connectionCommand(), jobCommand(), transactionCommand(), migrateCommand(), importCommand())
	add("file", backupCommand(), hintingImport(restoreCommand()), configCommand(), explainCommand(), hintingImport(storeCommand()), passwordCommand(), encryptCommand(), decryptCommand())
	root.AddCommand(activeMQTaskCommands()...)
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
			_, err := fmt.Fprintf(c.OutOrStdout(), "quorate %s (%s, %s/%s)\n", Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
			return err
		},
	}
}
