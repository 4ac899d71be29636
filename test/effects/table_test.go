package effects

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/config"
)

// valueOptions are the honoured options that appear inside configuration values and therefore have
// no key in the configuration table.
var valueOptions = []string{"option.forceDurable", "option.randomize", "option.maxInactivityDuration", "option.verifyHostName"}

// TestEveryKeyHasAProof fails if a configuration key has neither a scenario nor a table row in
// testdata, or if the scenario or test that is named for a key does not set the key.
func TestEveryKeyHasAProof(t *testing.T) {
	spellings := map[string]*regexp.Regexp{}
	for _, k := range config.Keys() {
		spellings[k.Name] = spelling(k)
	}
	for _, name := range valueOptions {
		spellings[name] = regexp.MustCompile(strings.TrimPrefix(name, "option.") + "=")
	}
	proven := map[string]bool{}
	check := func(at, key, text string) {
		switch proven[key] = true; {
		case spellings[key] == nil:
			t.Errorf("%s: %s is not a key", at, key)
		case !spellings[key].MatchString(text):
			t.Errorf("%s: the proof does not use %s: nothing matches %s", at, key, spellings[key])
		}
	}
	overOpenWire, exempt := map[string]bool{}, map[string]bool{}
	for _, s := range readScenarios(t) {
		marks := mark.FindAllStringSubmatch(s.text, -1)
		if len(marks) != len(s.keys) || len(marks) == 0 {
			t.Errorf("%s: %d keys and %d marks: want one [[mark]] for each key", s.at, len(s.keys), len(marks))
			continue
		}
		if _, steps := parse(s.lines(allKeys)); len(steps) == 0 {
			t.Errorf("%s: the scenario has no steps", s.at)
		}
		for i, key := range s.keys {
			check(s.at, key, marks[i][1])
			overOpenWire[key] = overOpenWire[key] || slices.Contains(s.protocols, "openwire")
			exempt[key] = exempt[key] || s.exemption != ""
		}
	}
	eachLine(t, "testdata/*.tests", func(at, line string) {
		row := strings.Fields(line)
		if len(row) != 3 {
			t.Fatalf("%s: want a key, a package directory and a test", at)
		}
		source := testSource(t, filepath.Join("../..", row[1]), row[2])
		if source == "" {
			t.Errorf("%s: %s has no test %s", at, row[1], row[2])
		}
		check(at, row[0], source)
	})
	for key := range spellings {
		if covered, hasScenario := overOpenWire[key]; !proven[key] {
			t.Errorf("%s has no test that shows its effect: see README.md", key)
		} else if hasScenario && !covered && !exempt[key] {
			t.Errorf("%s has no scenario over OpenWire: add one, or write the reason as `over PROTOCOLS: REASON`", key)
		}
	}
}

// spelling returns a pattern for the text that sets a key: an attribute, a URI option, an element,
// a flag or a variable.
func spelling(k config.Key) *regexp.Regexp {
	var all []string
	for _, path := range k.XML {
		i := strings.LastIndexAny(path, "/@?")
		if name := regexp.QuoteMeta(path[i+1:]); path[i] == '/' {
			all = append(all, `\b`+name+`\b`)
		} else {
			all = append(all, `\b`+name+`=`)
		}
	}
	if k.Flag != "" {
		all = append(all, `--`+k.Flag+`\b`, `"`+k.Flag+`"[:\]]`)
	}
	if k.Env != "" {
		all = append(all, k.Env+`\b`)
	}
	return regexp.MustCompile(strings.Join(all, "|"))
}

// testSource returns the source code of a test, together with the declarations in test files that
// the test uses. It returns "" if the test does not exist.
func testSource(t *testing.T, dir, test string) string {
	type declaration struct {
		node ast.Node
		text string
	}
	declared := map[string][]declaration{}
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil || !strings.HasPrefix(test, "Test") {
		return ""
	}
	for _, name := range files {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, data, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		add := func(name *ast.Ident, n ast.Node) {
			declared[name.Name] = append(declared[name.Name], declaration{n, string(data[n.Pos()-file.FileStart : n.End()-file.FileStart])})
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				add(n.Name, n)
				return false
			case *ast.ValueSpec:
				for _, name := range n.Names {
					add(name, n)
				}
			}
			return true
		})
	}
	var source strings.Builder
	var visit func(name string)
	visit = func(name string) {
		all := declared[name]
		delete(declared, name)
		for _, d := range all {
			source.WriteString(d.text + "\n")
			ast.Inspect(d.node, func(n ast.Node) bool {
				if id, ok := n.(*ast.Ident); ok {
					visit(id.Name)
				}
				return true
			})
		}
	}
	visit(test)
	return source.String()
}

// TestSourceOfTests checks testSource, which TestEveryKeyHasAProof relies on.
func TestSourceOfTests(t *testing.T) {
	source := testSource(t, ".", "TestWithLDAP")
	if !strings.Contains(source, "roleOccupant") || strings.Contains(source, "zookeeper.New") {
		t.Error("want the declarations that the test uses, and no other test")
	}
	if testSource(t, ".", "TestThatIsMissing") != "" || testSource(t, ".", "runScenarios") != "" {
		t.Error("a missing test or a helper counts as a test")
	}
}
