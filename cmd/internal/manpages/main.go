// Command manpages writes the man pages and the shell completion files of quorate, for make dist.
//
//	manpages VERSION DIRECTORY
//
// DIRECTORY gets the layout of /usr/share. SOURCE_DATE_EPOCH sets the date of the pages.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/node"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: manpages VERSION DIRECTORY")
		os.Exit(2)
	}
	if err := write(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "manpages:", err)
		os.Exit(1)
	}
}

func write(version, dir string) error {
	man, bash, zsh, fish := filepath.Join(dir, "man/man1"), filepath.Join(dir, "bash-completion/completions"),
		filepath.Join(dir, "zsh/site-functions"), filepath.Join(dir, "fish/vendor_completions.d")
	for _, d := range []string{man, bash, zsh, fish} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			return err
		}
	}
	root := cli.New(node.World{})
	root.DisableAutoGenTag = true
	toMarkdown(root)
	return errors.Join(
		doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "Quorate " + version, Manual: "Quorate Manual"}, man),
		root.GenBashCompletionFileV2(filepath.Join(bash, "quorate"), true),
		root.GenZshCompletionFile(filepath.Join(zsh, "_quorate")),
		root.GenFishCompletionFile(filepath.Join(fish, "quorate.fish"), true),
	)
}

var (
	escape   = strings.NewReplacer(`\`, `\\`, "*", `\*`, "_", `\_`, "<", `\<`)
	indented = regexp.MustCompile(`(?m)(^ .*\n?)+`)
)

// toMarkdown rewrites the help of all commands, because cobra/doc reads it as Markdown.
// Indented lines become code blocks, so that examples keep their line breaks.
func toMarkdown(c *cobra.Command) {
	var long strings.Builder
	end := 0
	for _, at := range indented.FindAllStringIndex(c.Long, -1) {
		fmt.Fprintf(&long, "%s\n```\n%s\n```\n\n", escape.Replace(c.Long[end:at[0]]), strings.TrimRight(c.Long[at[0]:at[1]], "\n"))
		end = at[1]
	}
	c.Long = long.String() + escape.Replace(c.Long[end:])
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = escape.Replace(f.Usage) })
	for _, sub := range c.Commands() {
		toMarkdown(sub)
	}
}
