package layers

import (
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The summary decides the exit status of make test, so it must fail for a stage that failed or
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
		{[]string{"summary", "good"}, true, `good +passed .* skipped: TestRoot\n`},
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

// The Makefile tests some packages without the race detector, because they start no goroutine.
func TestSequentialPackages(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	list := regexp.MustCompile(`sequential_packages = \$\(foreach p,([^,]+),`).FindSubmatch(makefile)
	if list == nil {
		t.Fatal("the Makefile has no sequential_packages")
	}
	sequential := strings.Fields(strings.ReplaceAll(string(list[1]), `\`, ""))
	out, err := exec.CommandContext(t.Context(), "git", "-C", "../..", "grep", "-lE", `^\s*go [a-zA-Z]|\.Go\(`, "--", "*.go", ":!*_test.go", ":!internal/testkit/wire").Output()
	if err != nil {
		t.Fatal(err)
	}
	for file := range strings.FieldsSeq(string(out)) {
		dir := "/" + path.Dir(file)
		if slices.ContainsFunc(sequential, func(p string) bool { return strings.HasSuffix(dir, "/"+p) }) {
			t.Errorf("%s starts a goroutine: remove its package from sequential_packages in the Makefile", file)
		}
	}
}
