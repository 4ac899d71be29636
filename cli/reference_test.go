package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorate/quorate/node"
)

// TestCommandReference checks that docs/cli.md matches the command tree. With -update it writes the page.
func TestCommandReference(t *testing.T) {
	root := New(node.World{})
	root.InitDefaultCompletionCmd()
	golden(t, "../docs/cli.md", commandReference(root))
}

// referenceIntro has single quotes in place of backquotes, which a raw string cannot contain.
const referenceIntro = `# Command reference

<!-- Generated from the command tree. To update: go test ./cli -run TestCommandReference -update -->

This page has the same text as 'quorate COMMAND --help'. Unless a command says otherwise, the exit status is 0 after
success, 1 after a failure, and 2 for an invalid command line.

Under the name 'activemq', the program replaces ActiveMQ's start script. It then uses that script's exit statuses, and has
the additional command 'kill', which sends SIGKILL to the node.
`

// A sharedFlags is a set of flags that many commands have. The page describes each set once.
type sharedFlags struct {
	title, about string
	flags        *pflag.FlagSet
}

func sharedFlagSets() []sharedFlags {
	configuring, selecting, listing := &cobra.Command{}, &cobra.Command{}, &cobra.Command{}
	settingsOf(configuring)
	socketsOf(selecting)
	listingOf(listing)
	listOnly := pflag.NewFlagSet("", pflag.ContinueOnError)
	listing.Flags().VisitAll(func(f *pflag.Flag) {
		if selecting.Flags().Lookup(f.Name) == nil {
			listOnly.AddFlag(f)
		}
	})
	return []sharedFlags{
		{"Configuration flags", "These flags define the configuration of a node.", configuring.Flags()},
		{"Node selection flags", "These flags select a node on this machine. Commands reach a running node through its management socket.", selecting.Flags()},
		{"Output flags", "Most commands that list items have these flags. Write an interval as `--watch=5s`. Without a value, it is two seconds.", listOnly},
	}
}

// presentIn reports whether c has every flag of the set, with the same description.
func (s sharedFlags) presentIn(c *cobra.Command) bool {
	return !slices.ContainsFunc(flagsOf(s.flags), func(f *pflag.Flag) bool {
		own := c.Flags().Lookup(f.Name)
		return own == nil || own.Usage != f.Usage
	})
}

func flagsOf(set *pflag.FlagSet) (all []*pflag.Flag) {
	set.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			all = append(all, f)
		}
	})
	return all
}

func commandReference(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString(regexp.MustCompile(`'(quorate COMMAND --help|activemq|kill)'`).ReplaceAllString(referenceIntro, "`$1`"))
	b.WriteString("\n## Overview\n")
	var ordered []*cobra.Command
	for _, group := range append(root.Groups(), &cobra.Group{Title: "Other commands:"}) {
		members := slices.DeleteFunc(visibleCommands(root), func(c *cobra.Command) bool { return c.GroupID != group.ID })
		fmt.Fprintf(&b, "\n%s\n", group.Title)
		writeCommandTable(&b, members)
		ordered = append(ordered, members...)
	}
	shared := sharedFlagSets()
	b.WriteString("\n## Shared flags\n\nEvery command has `-h` and `--help`.\n")
	for _, s := range shared {
		writeSharedFlags(&b, s)
	}
	for _, c := range ordered {
		writeCommand(&b, c, shared)
	}
	return b.String()
}

func visibleCommands(parent *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(parent.Commands()), func(c *cobra.Command) bool { return !c.IsAvailableCommand() })
}

func anchor(heading string) string {
	return "#" + strings.ToLower(strings.ReplaceAll(heading, " ", "-"))
}

func writeCommandTable(b *strings.Builder, commands []*cobra.Command) {
	b.WriteString("\n| command | purpose |\n| --- | --- |\n")
	for _, c := range commands {
		fmt.Fprintf(b, "| [%s](%s) | %s |\n", c.Name(), anchor(c.CommandPath()), tableCell(c.Short))
	}
}

// writeSharedFlags describes a set of flags. It only names the flags of configuration keys, because
// configuration.md describes them.
func writeSharedFlags(b *strings.Builder, s sharedFlags) {
	fmt.Fprintf(b, "\n### %s\n\n%s\n", s.title, s.about)
	var described []*pflag.Flag
	var keys []string
	for _, f := range flagsOf(s.flags) {
		if _, isKey := f.Value.(*keyValue); isKey {
			keys = append(keys, "`--"+f.Name+"`")
		} else {
			described = append(described, f)
		}
	}
	writeFlagTable(b, described)
	if len(keys) > 0 {
		fmt.Fprintf(b, "\nEach of the following flags sets a key that [configuration.md](configuration.md) describes:\n%s.\n", strings.Join(keys, ", "))
	}
}

func writeFlagTable(b *strings.Builder, flags []*pflag.Flag) {
	if len(flags) == 0 {
		return
	}
	b.WriteString("\n| flag | default | description |\n| --- | --- | --- |\n")
	for _, f := range flags {
		value, usage := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + strings.Replace(value, "stringArray", "string", 1))
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		def := ""
		if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
			def = "`" + f.DefValue + "`"
		}
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", name, def, tableCell(usage))
	}
}

// writeCommand describes c and its subcommands.
func writeCommand(b *strings.Builder, c *cobra.Command, shared []sharedFlags) {
	fmt.Fprintf(b, "\n%s %s\n", strings.Repeat("#", len(strings.Fields(c.CommandPath()))), c.CommandPath())
	subcommands := visibleCommands(c)
	if len(subcommands) == 0 || c.HasAvailableFlags() {
		fmt.Fprintf(b, "\n```\n%s\n```\n", c.UseLine())
	}
	switch {
	case strings.HasPrefix(c.CommandPath(), "quorate completion"): // cobra's own instructions fill a page
		writeHelpText(b, c.Short+". Its --help has further instructions.")
	case c.Long == "":
		writeHelpText(b, c.Short+".")
	case len(subcommands) > 0 && !c.HasAvailableFlags() && !strings.HasPrefix(c.Long, strings.Fields(c.Short)[0]):
		writeHelpText(b, c.Short+".\n\n"+c.Long)
	default:
		writeHelpText(b, c.Long)
	}
	if c.Example != "" {
		fmt.Fprintf(b, "\n```\n%s\n```\n", c.Example)
	}
	own := flagsOf(c.Flags())
	var links []string
	for _, s := range shared {
		if s.presentIn(c) {
			own = slices.DeleteFunc(own, func(f *pflag.Flag) bool { return s.flags.Lookup(f.Name) != nil })
			links = append(links, fmt.Sprintf("[%s](%s)", strings.ToLower(s.title), anchor(s.title)))
		}
	}
	writeFlagTable(b, own)
	if len(links) > 0 {
		fmt.Fprintf(b, "\nShared flags: %s.\n", strings.Join(links, ", "))
	}
	if len(subcommands) > 0 {
		writeCommandTable(b, subcommands)
	}
	for _, sub := range subcommands {
		writeCommand(b, sub, shared)
	}
}

// helpBlock matches a run of indented lines, or a run of lines that are not indented.
var helpBlock = regexp.MustCompile(`(?m)(^ .*\n?)+|(^\S.*\n?)+`)

// writeHelpText converts help text to Markdown. Indented lines become a list or a code block.
func writeHelpText(b *strings.Builder, text string) {
	for _, block := range helpBlock.FindAllString(text, -1) {
		unindented := strings.TrimSpace(strings.ReplaceAll("\n"+block, "\n  ", "\n"))
		if block[0] == ' ' && !strings.HasPrefix(unindented, "- ") {
			fmt.Fprintf(b, "\n```\n%s\n```\n", unindented)
		} else {
			fmt.Fprintf(b, "\n%s\n", inlineCode(unindented))
		}
	}
}

// codeWord matches a quoted command, a flag, or a word with characters that Markdown would interpret.
var codeWord = regexp.MustCompile(`'quorate [^']*'|--[a-zA-Z][\w-]*|"[^"\n]*[<>][^"\n]*"|\S*(?:[<>*_$]|://)(?:\S*[^\s.,;)])?`)

func inlineCode(text string) string {
	return codeWord.ReplaceAllStringFunc(text, func(word string) string { return "`" + strings.Trim(word, "'") + "`" })
}

func tableCell(text string) string { return strings.ReplaceAll(inlineCode(text), "|", `\|`) }
