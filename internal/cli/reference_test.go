package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/node"
)

// TestCommandReference checks that docs/reference/cli.md matches the command tree. With -update it writes the page.
func TestCommandReference(t *testing.T) {
	root := New(node.World{})
	root.InitDefaultCompletionCmd()
	golden(t, "../../docs/reference/cli.md", commandReference(root))
}

const referenceIntro = "# Commands\n\n" +
	"<!-- Generated from the command tree. To update: go test ./internal/cli -run TestCommandReference -update -->\n\n" +
	"`quorate COMMAND --help` and the man pages describe each command and its flags. The exit status is 0 after success,\n" +
	"1 after a complete or partial failure, 2 for an invalid command line, 130 after an interruption, and 141 if the reader of the output has ended.\n" +
	"With `--json`, a command prints [its result or its error as JSON](../management.md#script-these-operations).\n"

func commandReference(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString(referenceIntro)
	for _, group := range append(root.Groups(), &cobra.Group{Title: "Other commands:"}) {
		fmt.Fprintf(&b, "\n## %s\n\n| command | purpose |\n| --- | --- |\n", strings.TrimSuffix(group.Title, ":"))
		for _, c := range root.Commands() {
			if c.GroupID == group.ID {
				writeCommandRows(&b, c)
			}
		}
	}
	return b.String()
}

// writeCommandRows writes a row for c, unless c only groups other commands, and for each subcommand.
func writeCommandRows(b *strings.Builder, c *cobra.Command) {
	if !c.IsAvailableCommand() {
		return
	}
	if !c.HasAvailableSubCommands() || c.HasAvailableLocalFlags() {
		usage := strings.NewReplacer(" [flags]", "", "|", `\|`).Replace(c.UseLine())
		fmt.Fprintf(b, "| `%s` | %s. |\n", usage, strings.ReplaceAll(c.Short, "*", `\*`))
	}
	for _, sub := range c.Commands() {
		writeCommandRows(b, sub)
	}
}
