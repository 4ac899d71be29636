package manual

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/node"
)

// A linkChecker caches the anchors of Markdown files by file name.
type linkChecker map[string]map[string]bool

func (c linkChecker) check(file, anchor string) error {
	if !exists(file) {
		return fmt.Errorf("%s does not exist", file)
	}
	if anchor == "" || path.Ext(file) != ".md" {
		return nil
	}
	if c[file] == nil {
		c[file] = parseFile(file).anchors
	}
	if !c[file][anchor] {
		return fmt.Errorf("%s has no anchor #%s", file, anchor)
	}
	return nil
}

func TestLinks(t *testing.T) {
	links := linkChecker{}
	for _, name := range tracked(t, "*.md") {
		if strings.Contains(name, "/testdata/") {
			continue // a template, whose links are checked in the generated page
		}
		for _, l := range parseFile(name).prose {
			for _, m := range inlineLink.FindAllStringSubmatch(codeSpan.ReplaceAllString(l.text, ""), -1) {
				file, anchor, _ := strings.Cut(m[1], "#")
				switch {
				case strings.Contains(file, ":"): // an absolute URL
					continue
				case file == "":
					file = name
				case name == "deploy/archive/README.md": // scripts/dist.sh copies this file to the root, and conf to conf/samples
					file = strings.Replace(file, "conf/samples", "conf", 1)
				default:
					file = path.Join(path.Dir(name), file)
				}
				if err := links.check(file, anchor); err != nil {
					t.Errorf("%s: %v", l.where, err)
				}
			}
		}
	}
}

// TestLinksInOtherFiles checks the pages that messages, help texts, comments, the console, scripts
// and deployment files refer to.
func TestLinksInOtherFiles(t *testing.T) {
	reference := regexp.MustCompile(`\b(docs/[a-z0-9/-]+\.md)(?:#([\w-]+))?`)
	links := linkChecker{}
	for _, name := range tracked(t, ":!*.md") {
		if !must(os.Stat(path.Join(root, name))).Mode().IsRegular() {
			continue
		}
		for i, text := range strings.Split(read(name), "\n") {
			if !strings.Contains(text, "docs/") { // far cheaper than the expression
				continue
			}
			for _, m := range reference.FindAllStringSubmatch(text, -1) {
				if err := links.check(m[1], m[2]); err != nil {
					t.Errorf("%s:%d: %v", name, i+1, err)
				}
			}
		}
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	index := read("docs/README.md")
	for _, name := range tracked(t, "docs/*.md") {
		name = strings.TrimPrefix(name, "docs/")
		if name != "README.md" && !strings.HasPrefix(name, "dev/") && !strings.Contains(index, "]("+name+")") {
			t.Errorf("docs/README.md has no link to %s", name)
		}
	}
}

var (
	quoted = regexp.MustCompile(`"[^"]*"|'[^']*'`)
	// commandStart matches the start of a shell command, up to the name of the program.
	commandStart = `(?:^\s*(?:\$ )?|[|;&(]\s*| -- )(?:sudo (?:-u \S+ )?)?(?:[A-Z_]+=\S* +)*`
	// commandArgs matches the arguments of a command. Text after two spaces is an explanation and
	// is not matched.
	commandArgs    = `((?: [^\s|;&#)]+)+)`
	quorateCommand = regexp.MustCompile(commandStart + `(?:\S*/)?quorate` + commandArgs)
	makeCommand    = regexp.MustCompile(commandStart + `make` + commandArgs)
	lowerCaseWord  = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)
)

// invocations returns the arguments of each command in a line of code that matches a pattern.
func invocations(command *regexp.Regexp, text string) (all [][]string) {
	text = quoted.ReplaceAllString(text, "QUOTED")
	for _, m := range command.FindAllStringSubmatch(text, -1) {
		all = append(all, strings.Fields(m[1]))
	}
	return all
}

func commandTree() *cobra.Command {
	tree := cli.New(node.World{})
	tree.InitDefaultHelpCmd()
	tree.InitDefaultCompletionCmd()
	tree.InitDefaultVersionFlag()
	return tree
}

// checkCommand returns an error if args name a command or a flag that does not exist.
func checkCommand(tree *cobra.Command, args []string) error {
	if args[0] == "is" { // the output of quorate status: "quorate is running"
		return nil
	}
	c, rest, _ := tree.Find(args) // the next check covers the error
	if len(rest) > 0 && c.HasSubCommands() && lowerCaseWord.MatchString(rest[0]) && !strings.Contains(c.Use, " ") {
		return fmt.Errorf("%s has no command %s", c.CommandPath(), rest[0])
	}
	if c.DisableFlagParsing { // ActiveMQ's tasks parse their own options
		return nil
	}
	c.InitDefaultHelpFlag()
	for _, arg := range rest {
		arg, _, _ = strings.Cut(strings.Trim(arg, "[]"), "=")
		name, long := strings.CutPrefix(arg, "--")
		unknownLong := long && name != "" && c.Flag(name) == nil
		unknownShort := len(arg) == 2 && arg[0] == '-' && lowerCaseWord.MatchString(arg[1:]) && c.Flags().ShorthandLookup(arg[1:]) == nil
		if unknownLong || unknownShort {
			return fmt.Errorf("%s has no flag %s", c.CommandPath(), arg)
		}
	}
	return nil
}

// currentPages returns all Markdown files except the changelog, which may name things that were removed.
func currentPages(t *testing.T) []string {
	return slices.DeleteFunc(tracked(t, "*.md"), func(name string) bool { return name == "CHANGELOG.md" })
}

func TestCommands(t *testing.T) {
	tree := commandTree()
	for _, name := range currentPages(t) {
		for _, l := range parseFile(name).code() {
			for _, args := range invocations(quorateCommand, l.text) {
				if err := checkCommand(tree, args); err != nil {
					t.Errorf("%s: %v", l.where, err)
				}
			}
		}
	}
}

func TestCheckCommand(t *testing.T) {
	tree := commandTree()
	for text, valid := range map[string]bool{
		`$ bin/quorate cluster status --data DIR --complete # --comment`: true,
		`sudo quorate producer -q --message "a --b" | grep --colour x`:   true,
		`quorate stat`:                         false,
		`A=b quorate cluster stat`:             false,
		`cd x && /opt/bin/quorate stop --soon`: false,
		`quorate consumer -z`:                  false,
	} {
		all := invocations(quorateCommand, text)
		if len(all) != 1 {
			t.Errorf("%s: found the commands %q, want one", text, all)
		} else if err := checkCommand(tree, all[0]); (err == nil) != valid {
			t.Errorf("%s: error %v, want valid = %v", text, err, valid)
		}
	}
}

// checkMake returns an error if args name a target that the Makefile lacks, or a row that the table
// of suites lacks.
func checkMake(makefile, suites string, args []string) error {
	target := ""
	for _, arg := range args {
		if lowerCaseWord.MatchString(arg) {
			target = arg
			if !regexp.MustCompile(`(?m)^(manual_suites := (.* )?` + arg + `( |$)|` + arg + `:)`).MatchString(makefile) {
				return fmt.Errorf("the Makefile has no target %s", arg)
			}
		}
		name, isName := strings.CutPrefix(arg, "NAME=")
		isRow := isName && name != "list" && lowerCaseWord.MatchString(name)
		if isRow && !strings.Contains(suites, "\n"+target+" "+name+" |") {
			return fmt.Errorf("test/suites.txt has no %s %s", target, name)
		}
	}
	return nil
}

func TestMakeTargets(t *testing.T) {
	makefile, suites := read("Makefile"), read("test/suites.txt")
	for _, name := range currentPages(t) {
		for _, l := range parseFile(name).code() {
			for _, args := range invocations(makeCommand, l.text) {
				if err := checkMake(makefile, suites, args); err != nil {
					t.Errorf("%s: %v", l.where, err)
				}
			}
		}
	}
}

// Comments and the messages of skipped tests name the rows that run those tests.
func TestMakeTargetsInSources(t *testing.T) {
	makefile, suites := read("Makefile"), read("test/suites.txt")
	mention := regexp.MustCompile(`\bmake ((?:suite|bench|record) NAME=[a-z0-9-]+|(?:test|bench|record|torture)-[a-z0-9-]+)`)
	for _, name := range append(tracked(t, "*.go"), tracked(t, "*.sh")...) {
		for _, m := range mention.FindAllStringSubmatch(read(name), -1) {
			if err := checkMake(makefile, suites, strings.Fields(m[1])); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// TestGoFileNames checks that the Go files that Markdown pages name exist. A name with a directory
// may match the end of any path. A DESIGN.md may use a bare name only for a file in or below its
// own directory.
func TestGoFileNames(t *testing.T) {
	goFile := regexp.MustCompile(`(?:^|[\s(\[` + "`" + `])(?:\.\.?/)*([a-z][\w/-]*\.go)\b`)
	files := tracked(t, "*.go")
	for _, name := range currentPages(t) {
		for i, text := range strings.Split(read(name), "\n") {
			if !strings.Contains(text, ".go") {
				continue
			}
			for _, m := range goFile.FindAllStringSubmatch(text, -1) {
				dir := ""
				if path.Base(name) == "DESIGN.md" && !strings.Contains(m[1], "/") {
					dir = path.Dir(name) + "/"
				}
				matches := func(file string) bool { return strings.HasPrefix(file, dir) && strings.HasSuffix("/"+file, "/"+m[1]) }
				if !slices.ContainsFunc(files, matches) {
					t.Errorf("%s:%d: there is no file %s%s", name, i+1, dir, m[1])
				}
			}
		}
	}
}
