package translation

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/protocol/amqp/mapping"
)

// TestDocumented compares each table cell of docs/reference/conversions.md, and the fields of
// docs/protocols.md, with the recordings that TestRecorded enforces.
func TestDocumented(t *testing.T) {
	shown := sections(t, recordings)
	for name, own := range sections(t, "testdata/own.txt") {
		for protocol, lines := range own {
			shown[name][protocol] = lines
		}
	}
	checks := map[string]func(t *testing.T, head, row []string){
		"Fields": func(t *testing.T, head, row []string) {
			for _, from := range senders(row[0]) {
				for i, protocol := range head[1:] {
					want := row[i+1]
					if want != "" && !expectedDifference("+ "+protocol+" "+want) && !slices.ContainsFunc(shown[from][protocol], func(line string) bool { return documents(want, line) }) {
						t.Errorf("%s has no %q in the message %q", protocol, want, from)
					}
				}
			}
		},
		"Bodies": func(t *testing.T, head, row []string) {
			for i, protocol := range head[2:] {
				if got := bodyOf(shown[row[0]+" "+row[1]][protocol]); !strings.HasPrefix(got, row[i+2]) || row[i+2] == "" && got != "" {
					t.Errorf("%s %s is not %q but %q in %s", row[0], row[1], row[i+2], got, protocol)
				}
			}
		},
		"Types": func(t *testing.T, _, row []string) {
			lines := shown["AMQP properties"]["OpenWire"]
			if !slices.ContainsFunc(lines, func(line string) bool { return documents("property "+row[0]+": "+row[1], line) }) {
				t.Errorf("a property of type %s does not become %s", row[0], row[1])
			}
		},
		"AMQP sections and annotations": func(t *testing.T, _, row []string) {
			for from, views := range shown {
				if strings.HasPrefix(from, "AMQP ") && slices.ContainsFunc(views["OpenWire"], func(line string) bool { return strings.HasPrefix(line, "property "+row[1]) }) {
					return
				}
			}
			t.Errorf("no message has %s", row[1])
		},
		"Scheduling annotations": func(t *testing.T, _, row []string) {
			var v any = time.Now().Add(time.Hour).UnixMilli()
			if strings.HasSuffix(row[0], "cron") {
				v = "* * * * *"
			}
			m, err := mapping.JMS.Accept(wire.AppendMessage(nil, &wire.Message{MessageAnnotations: wire.Map{{Key: wire.Symbol(row[0]), Value: v}}}), 0, time.Now(), 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			if _, ok := m.Property(row[1]); !ok {
				t.Errorf("%s does not become %s: %+v", row[0], row[1], m.Properties)
			}
		},
	}
	documented := tables(t, "../../docs/reference/conversions.md")
	documented["Fields"] = tables(t, "../../docs/protocols.md")["Fields"]
	for name, table := range documented {
		check := checks[name]
		if check == nil {
			continue
		}
		delete(checks, name)
		for _, row := range table[1:] {
			check(t, table[0], row)
		}
	}
	if len(checks) > 0 {
		t.Errorf("%v tables are missing from the page", len(checks))
	}
}

// bodyOf returns the body in a recording, without its enclosing quotes.
func bodyOf(lines []string) string {
	for _, line := range lines {
		name, value, _ := strings.Cut(line, ": ")
		if name == "body" || name == "payload" {
			return strings.NewReplacer(`\"`, `"`, `"`, "").Replace(strings.Replace(value, "bytes \"", "\"", 1))
		}
	}
	return "no message"
}

// senders returns the names of the test messages that contain a field.
func senders(field string) []string {
	switch field {
	case "an MQTT publisher's QoS":
		return []string{"MQTT text"}
	case "any other property":
		return []string{"STOMP properties", "OpenWire properties", "AMQP properties"}
	case "user":
		return []string{"OpenWire headers", "AMQP headers"}
	}
	return []string{"STOMP headers", "OpenWire headers", "AMQP headers"}
}

var java = strings.NewReplacer("int8 ", "byte ", "int16 ", "short ", "int32 ", "int ", "int64 ", "long ", "float32 ", "float ", "float64 ", "double ", "bool ", "boolean ")

var typed = regexp.MustCompile(`: (u?int\d+|bool|Symbol) `)

// documents reports whether a table cell matches a line of a recording. The cell may hold the whole
// line with or without the type, only the name, or a prefix followed by an ellipsis.
func documents(cell, line string) bool {
	line = strings.ReplaceAll(line, `"`, "")
	for _, l := range []string{line, typed.ReplaceAllString(line, ": "), java.Replace(line)} {
		begin, cut := strings.CutSuffix(cell, "…")
		name, _, _ := strings.Cut(l, ":")
		if l == cell || name == cell || cut && strings.HasPrefix(l, begin) || strings.TrimSpace(l) == strings.TrimSpace(cell) {
			return true
		}
	}
	return false
}

// tables returns the tables of a page by heading, with the markup removed from the cells.
func tables(t *testing.T, file string) map[string][][]string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	all, title := map[string][][]string{}, ""
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			title = heading
		}
		if !strings.HasPrefix(line, "|") || strings.HasPrefix(line, "| ---") {
			continue
		}
		cells := strings.Split(strings.Trim(line, "|"), "|")
		for i := range cells {
			cells[i] = strings.ReplaceAll(strings.TrimSpace(cells[i]), "`", "")
		}
		all[title] = append(all[title], cells)
	}
	return all
}
