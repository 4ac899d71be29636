package effects

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A scenario is a configuration and a list of steps. The steps succeed only if the marked
// configuration keys take effect.
type scenario struct {
	at        string   // file and line
	keys      []string // in the order of the marks
	protocols []string
	exemption string // why the scenario does not run over OpenWire
	text      string
}

// mark matches the text that sets a key, with an optional replacement: [[text]] or [[text|replacement]].
var mark = regexp.MustCompile(`\[\[([^\]|]*)(?:\|([^\]]*))?\]\]`)

// readScenarios reads all scenario files.
func readScenarios(t *testing.T) (all []*scenario) {
	var s *scenario
	eachLine(t, "testdata/*.txt", func(at, line string) {
		word, rest, _ := strings.Cut(line, " ")
		switch {
		case word == "==":
			s = &scenario{at: at, keys: strings.Fields(rest), protocols: []string{"openwire", "stomp", "amqp"}}
			all = append(all, s)
		case s == nil:
			t.Fatalf("%s: want == and the keys of a scenario first", at)
		case word == "over":
			list, reason, _ := strings.Cut(rest, ":")
			s.protocols, s.exemption = strings.Fields(list), strings.TrimSpace(reason)
		default:
			s.text += line + "\n"
		}
	})
	return all
}

// eachLine calls f for each line of the matching files, except for comments and empty lines.
func eachLine(t *testing.T, pattern string, f func(at, line string)) {
	files, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for i, line := range strings.Split(string(data), "\n") {
			if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
				f(fmt.Sprintf("%s:%d", file, i+1), line)
			}
		}
	}
}

// allKeys is the index to pass to scenario.lines to omit no key.
const allKeys = -1

// lines returns the lines of the scenario. The mark with the index omit is replaced or removed.
func (s *scenario) lines(omit int) (lines []string) {
	i := -1
	text := mark.ReplaceAllStringFunc(s.text, func(m string) string {
		parts := mark.FindStringSubmatch(m)
		if i++; i == omit {
			return parts[2]
		}
		return parts[1]
	})
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}
