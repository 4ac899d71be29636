package layers

import (
	"os/exec"
	"regexp"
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
