package layers

import (
	"errors"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The summary decides the exit status of make test and make check, so it must fail for a stage that failed or
// did not run.
func TestStageSummary(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []struct {
		args   []string
		ok     bool
		output string
	}{
		{[]string{"begin"}, true, `^$`},
		{[]string{"run", "good", "echo", "--- SKIP: TestRoot (0s)"}, true, `good: started\n.* good: passed`},
		{[]string{"run", "bad", "sh", "-c", "echo '--- FAIL: TestLoss'; exit 1"}, false, `bad: FAILED`},
		{[]string{"summary", "good"}, true, `good +passed +\d+:\d\d +\d+:\d\d  skipped: TestRoot\n`},
		{[]string{"summary", "good", "bad"}, false, `(?s)FAIL: TestLoss.*bad +FAILED.*1 passed, 1 failed`},
		{[]string{"begin"}, true, `^$`},
		{[]string{"summary", "good"}, false, `good +not run`},
	} {
		out, err := exec.CommandContext(t.Context(), "../../scripts/stage.sh", append([]string{dir}, step.args...)...).CombinedOutput()
		if (err == nil) != step.ok || !regexp.MustCompile(step.output).Match(out) {
			t.Errorf("%q: error %v, want success = %v and the output %q:\n%s", step.args, err, step.ok, step.output, out)
		}
	}
}

// output runs a command at the top of the repository.
func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Stderr = "../..", &stderr
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "PACKAGES=") // of the make that runs this test
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, &stderr)
	}
	return string(out)
}

// Every package with tests runs in make test or in make check, and the tests of real processes run only once.
// This test also fails if a pattern of scripts/packages.sh selects nothing, because make then fails.
func TestEachPackageRunsOnce(t *testing.T) {
	runs := map[string]int{}
	for arg := range strings.FieldsSeq(output(t, "make", "--dry-run", "-o", "build", "core", "unit", "simulation", "e2e")) {
		runs[arg]++
	}
	runs["./test"]-- // core and e2e divide its tests between them
	tested := output(t, "go", "list", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}", "./...")
	for name := range strings.FieldsSeq(tested) {
		dir := strings.Replace(name, "github.com/quorate/quorate", ".", 1)
		if runs[dir] != 1 {
			t.Errorf("the stages run %s %d times, want once", dir, runs[dir])
		}
	}
}

// The stage core selects its tests by name, and e2e skips those names in all its packages. Each name must
// therefore exist, and only in package test.
func TestCoreTestsExist(t *testing.T) {
	command := output(t, "make", "--dry-run", "-o", "build", "core")
	names := regexp.MustCompile(`\bTest\w+`).FindAllString(command, -1)
	if len(names) == 0 {
		t.Fatalf("the stage core names no test: %s", command)
	}
	others := strings.Fields(output(t, "scripts/packages.sh", "e2e"))
	for _, name := range names {
		var found []string
		for file := range strings.FieldsSeq(output(t, "git", "grep", "-lF", "func "+name+"(", "--", "*_test.go")) {
			if dir := "./" + path.Dir(file); slices.Contains(others, dir) {
				found = append(found, dir)
			}
		}
		if !slices.Equal(found, []string{"./test"}) {
			t.Errorf("%s is in the packages %v, want only ./test", name, found)
		}
	}
}

// Some packages never run with the race detector, because they start no goroutine.
func TestSequentialPackages(t *testing.T) {
	sequential := strings.Fields(output(t, "scripts/packages.sh", "sequential"))
	for file := range strings.FieldsSeq(output(t, "git", "grep", "-lE", `^\s*go [a-zA-Z]|\.Go\(`, "--", "*.go", ":!*_test.go")) {
		if slices.Contains(sequential, "./"+path.Dir(file)) {
			t.Errorf("%s starts a goroutine: remove its package from the group sequential in scripts/packages.sh", file)
		}
	}
}

// The packages and scripts that a row of test/suites.txt names must exist, because few rows run often.
func TestSuitePaths(t *testing.T) {
	table, err := os.ReadFile("../suites.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range regexp.MustCompile(`(?:\./(?:test|internal)|scripts/)[\w/-]*(?:\.sh)?`).FindAllString(string(table), -1) {
		if _, err := os.Stat(path.Join("../..", name)); err != nil {
			t.Errorf("test/suites.txt: %v", err)
		}
	}
}

// A row gets its default variables unless the command line overrides them, and stops at its first failure.
func TestSuiteRunner(t *testing.T) {
	const table = `suite greet | | SIZE=3 ARGS='a b' | SIZE=1 | print the arguments
	echo "size $SIZE, $# arguments, first $1"
suite fail | | | never | fail
	false
	echo continued
bench greet | | | | another kind
	echo benchmark
`
	root := t.TempDir()
	if err := errors.Join(
		os.CopyFS(root+"/scripts", os.DirFS("../../scripts")),
		os.Mkdir(root+"/test", 0o755),
		os.WriteFile(root+"/test/suites.txt", []byte(table), 0o644),
		os.WriteFile(root+"/Makefile", []byte("deps build:\n"), 0o644),
	); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		command string
		ok      bool
		output  string
	}{
		{`scripts/suite.sh suite greet`, true, `^size 3, 2 arguments, first a\n$`},
		{`SIZE=7 ARGS="'c; d'" scripts/suite.sh suite greet`, true, `^size 7, 1 arguments, first c; d\n$`},
		{`scripts/suite.sh bench greet`, true, `^benchmark\n$`},
		{`scripts/suite.sh suite fail`, false, `^$`},
		{`scripts/suite.sh suite`, false, `greet +print the arguments \(SIZE=3 ARGS='a b'\)\n +fail +fail\n$`},
		{`scripts/suite.sh bench fail`, false, `:\n +greet +another kind\n$`},
		{`scripts/suite.sh bench list`, true, `greet +another kind`},
		{`scripts/suite.sh all && cat .cache/test-all/greet.log`, true, `(?s)3 passed, 0 failed.*\nsize 1, 2 arguments`},
		{`scripts/suite.sh all fail greet`, false, `(?s)fail +FAILED.*greet +passed`},
		{`scripts/suite.sh all greet other`, false, `^make suite NAME`},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", c.command)
		cmd.Dir, cmd.Env = root, []string{"PATH=" + os.Getenv("PATH")}
		if out, err := cmd.Output(); (err == nil) != c.ok || !regexp.MustCompile(c.output).Match(out) {
			t.Errorf("%s: error %v, want success = %v and the output %q:\n%s", c.command, err, c.ok, c.output, out)
		}
	}
}
