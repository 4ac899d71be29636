package beside

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestFiles loads each file of testdata/files in both brokers. It compares each value that the file
// sets, for the destinations named in the file's comment "ask: queue://a topic://b". A file with
// the comment "differs: NAME" demonstrates that row of docs/reference/activemq.md.
func TestFiles(t *testing.T) {
	path := classes(t)
	each(t, "testdata/files/*.xml", func(t *testing.T, file, text string) {
		var asked []string
		if m := askComment.FindStringSubmatch(text); m != nil {
			asked = strings.Fields(m[1])
		}
		theirs, err := java(t.Context(), path, append([]string{"Beside", "settings", file}, asked...)...).Output()
		if err != nil {
			t.Fatal(err)
		}
		ours, names := explained(t, file, asked)
		if len(asked) > 0 && len(names) == 0 && ours != "refused\n" {
			t.Error("the file sets no value for the destinations in its ask comment")
		}
		compare(t, text, filterLines(string(theirs), names), ours)
	})
}

// each runs a test for each file that matches.
func each(t *testing.T, pattern string, test func(t *testing.T, file, text string)) {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("no files %s: %v", pattern, err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			test(t, file, string(text))
		})
	}
}

var askComment = regexp.MustCompile(`<!-- ask: (.*?) -->`)

// explained returns Quorate's interpretation of a file: a line "destination name value" for each
// value that the file sets. It also returns the prefixes of these lines, without the values.
func explained(t *testing.T, file string, asked []string) (string, []string) {
	t.Helper()
	bin, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	var lines, names []string
	for i, d := range append([]string{"queue://any"}, asked...) {
		kind, _, _ := strings.Cut(d, "://")
		out, err := exec.CommandContext(t.Context(), bin, "explain", kind, d, "--config", file, "--json").Output()
		if err != nil {
			return "refused\n", nil
		}
		var x console.Explanation
		if err := json.Unmarshal(out, &x); err != nil {
			t.Fatal(err)
		}
		settings := x.Settings
		if i == 0 {
			d, settings = "broker", x.Limits
		}
		for _, s := range settings {
			if strings.HasSuffix(s.Name, "Strategy") || s.Name == "useTopicForQueueMessages" { // Quorate has its own spelling for these values
				continue
			}
			if name := d + " " + s.Name + " "; s.From != "" && !slices.Contains(names, name) {
				names = append(names, name)
				lines = append(lines, name+normalize(s.Value))
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n") + "\n", names
}

// normalize converts a size to bytes and a duration to milliseconds, which are ActiveMQ's units.
func normalize(value string) string {
	if _, err := strconv.Atoi(value); err == nil {
		return value
	}
	if d, err := config.ParseDuration(value); err == nil {
		return strconv.FormatInt(d.Milliseconds(), 10)
	}
	if n, err := config.ParseBytes(value); err == nil {
		return strconv.FormatInt(n, 10)
	}
	return value
}

// filterLines returns the lines that begin with one of the names, or "refused" if the file was
// rejected.
func filterLines(text string, names []string) string {
	var lines []string
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "refused") {
			return "refused\n"
		}
		if slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(line, n) }) {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n") + "\n"
}
