package amqp

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestConformanceTable checks that testdata/conformance.txt names only existing tests, and that the
// manual explains each deviation.
func TestConformanceTable(t *testing.T) {
	contents := func(file string) string { return string(must[[]byte](t)(os.ReadFile(file))) }
	var source string
	for _, file := range must[[]string](t)(filepath.Glob("*_test.go")) {
		source += contents(file)
	}
	manual := contents("../../../docs/reference/deviations.md")
	line := regexp.MustCompile(`^(\d[\d.]+)-\d+ +\| [^|]+ \| (client|test:(?: Test\w+)+|(n/a|deviation): .+)$`)
	seen := map[string]bool{}
	for text := range strings.Lines(contents("testdata/conformance.txt")) {
		if text = strings.TrimSpace(text); text == "" || text[0] == '#' {
			continue
		}
		number, _, _ := strings.Cut(text, " ")
		m := line.FindStringSubmatch(text)
		if m == nil || seen[number] {
			t.Errorf("malformed or repeated rule: %s", text)
			continue
		}
		seen[number] = true
		for _, name := range regexp.MustCompile(`Test\w+`).FindAllString(m[2], -1) {
			if !strings.Contains(source, "\nfunc "+name+"(") {
				t.Errorf("%s names %s, which does not exist", number, name)
			}
		}
		if m[3] == "deviation" && !regexp.MustCompile(`(?m)^\| [^|]*\bAMQP [^|]*\b`+regexp.QuoteMeta(m[1])+`\b`).MatchString(manual) {
			t.Errorf("docs/reference/deviations.md does not explain the deviation %s", number)
		}
	}
	if len(seen) == 0 {
		t.Error("the table is empty")
	}
}
