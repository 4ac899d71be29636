package mqtt

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

// statements has the number of the last normative statement in each section of a specification.
var statements = map[wire.Version]string{
	wire.V311: `1.5.3-3 2.2.2-2 2.3.1-7 3.1.0-2 3.1.2-24 3.1.3-11 3.1.4-5 3.2.0-1 3.2.2-6 3.3.1-12 3.3.2-3 3.3.4-1 3.3.5-2 3.6.1-1 3.8.1-1 3.8.3-4
		3.8.4-6 3.9.3-2 3.10.1-1 3.10.3-2 3.10.4-6 3.12.4-1 3.14.1-1 3.14.4-3 4.1.0-2 4.3.1-1 4.3.2-2 4.3.3-2 4.4.0-1 4.5.0-2 4.6.0-6 4.7.1-3 4.7.2-1
		4.7.3-4 4.8.0-2 6.0.0-4 7.0.0-2 7.1.1-1 7.1.2-1`,
	wire.V5: `1.5.4-3 1.5.5-1 1.5.7-1 2.1.3-1 2.2.1-6 2.2.2-1 3.1.0-2 3.1.2-30 3.1.3-12 3.1.4-6 3.2.0-2 3.2.2-22 3.3.1-13 3.3.2-20 3.3.4-10 3.4.2-3
		3.5.2-3 3.6.1-1 3.6.2-3 3.7.2-3 3.8.1-1 3.8.3-5 3.8.4-8 3.9.2-2 3.9.3-2 3.10.1-1 3.10.3-2 3.10.4-6 3.11.2-2 3.11.3-2 3.12.4-1 3.14.0-1 3.14.1-1
		3.14.2-4 3.14.4-3 3.15.1-1 3.15.2-3 4.1.0-2 4.2.0-1 4.3.1-1 4.3.2-5 4.3.3-13 4.4.0-2 4.5.0-2 4.6.0-6 4.7.0-1 4.7.1-2 4.7.2-1 4.7.3-4 4.8.2-6
		4.9.0-3 4.12.0-7 4.12.1-2 4.13.1-1 4.13.2-1 6.0.0-4`,
}

// statementNumbers returns the numbers of all normative statements of an MQTT version, in order.
func statementNumbers(v wire.Version) (all []string) {
	for last := range strings.FieldsSeq(statements[v]) {
		section, _, _ := strings.Cut(last, "-")
		for n := 1; !slices.Contains(all, last); n++ {
			all = append(all, fmt.Sprint(section, "-", n))
		}
	}
	return slices.DeleteFunc(all, func(n string) bool { return n == "2.2.1-1" }) // MQTT 5 skips this number
}

// testNames returns the tests that the conformance table of version v may name. A scenario or a
// violation is included only if it runs with that version.
func testNames(t *testing.T, v wire.Version) map[string]bool {
	names := map[string]bool{}
	for prefix, dir := range map[string]string{"": ".", "wire.": "../../codec/mqtt", "websocket.": "../websocket"} {
		files, _ := filepath.Glob(filepath.Join(dir, "*_test.go")) // the pattern is valid
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range regexp.MustCompile(`(?m)^func (Test\w+)\(`).FindAllSubmatch(source, -1) {
				names[prefix+string(m[1])] = true
			}
		}
	}
	for name, c := range scenarios {
		names["TestScenarios/"+name] = c.only == 0 || c.only == v
	}
	for name, c := range violations {
		names["TestViolations/"+name] = c.only == 0 || c.only == v
	}
	return names
}

// TestConformanceTables checks that the conformance tables list every normative statement once and
// name only existing tests, and that the manual explains each deviation.
func TestConformanceTables(t *testing.T) {
	line := regexp.MustCompile(`^(\S+) +\| [^|]+ \| (client|test:(?: [\w.]*Test\S+)+|(?:n/a|deviation): .+)$`)
	testName := regexp.MustCompile(`(\w+\.)?Test\w+(/[\w-]+)?`)
	manual, err := os.ReadFile("../../../docs/reference/deviations.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range versions {
		file := "testdata/conformance-" + v.String() + ".txt"
		table, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		exists, missing := testNames(t, v), statementNumbers(v)
		for text := range strings.Lines(string(table)) {
			if text = strings.TrimSpace(text); text == "" || text[0] == '#' {
				continue
			}
			m := line.FindStringSubmatch(text)
			if m == nil || !slices.Contains(missing, m[1]) {
				t.Errorf("%s: malformed, unknown or repeated statement: %s", file, text)
				continue
			}
			missing = slices.DeleteFunc(missing, func(n string) bool { return n == m[1] })
			explained := regexp.MustCompile(`MQTT ` + regexp.QuoteMeta(v.String()) + `: [^|;]*\b` + regexp.QuoteMeta(m[1]) + `\b`)
			if strings.HasPrefix(m[2], "deviation") && !explained.Match(manual) {
				t.Errorf("%s: docs/reference/deviations.md does not explain the deviation from %s", file, m[1])
			}
			for _, name := range testName.FindAllString(m[2], -1) {
				if !exists[name] {
					t.Errorf("%s: %s names %s, which does not exist for this version", file, m[1], name)
				}
			}
		}
		if len(missing) > 0 {
			t.Errorf("%s lacks %v", file, missing)
		}
	}
}

// TestReasonCodes checks that every error maps to a failure code that MQTT 5 allows in the packet
// that reports it.
func TestReasonCodes(t *testing.T) {
	all := []error{wire.ErrMalformed, wire.ErrTooLarge, os.ErrClosed}
	for f := range codes.fault {
		all = append(all, protocolErrorf(f, "test"))
	}
	for kind := range codes.kind {
		all = append(all, &broker.Error{Kind: kind})
	}
	for packet, defined := range map[wire.Type]string{
		wire.TypeConnack:    "80 81 82 83 84 85 86 87 88 89 8A 8C 90 95 97 99 9A 9B 9C 9D 9F",
		wire.TypePuback:     "80 83 87 90 91 97 99",
		wire.TypePubrec:     "80 83 87 90 91 97 99",
		wire.TypeSuback:     "80 83 87 8F 91 97 9E A1 A2",
		wire.TypeUnsuback:   "80 83 87 8F 91",
		wire.TypeDisconnect: "80 81 82 83 87 89 8B 8D 8E 8F 90 93 94 95 96 97 98 99 9A 9B 9C 9D 9E 9F A0 A1 A2",
	} {
		for _, err := range all {
			if code := codeIn(packet, err); !strings.Contains(defined, fmt.Sprintf("%02X", byte(code))) {
				t.Errorf("%s has code %s for %#v", packet, code, err)
			}
		}
	}
}
