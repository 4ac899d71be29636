package stomp

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
)

var plainForm, xmlForm, jsonForm = newForm(""), newForm("-xml"), newForm("-json")

// formFor returns the form of the messages for a subscription's transformation header.
func formFor(transformation string) *payload.Form {
	switch {
	case strings.HasSuffix(transformation, "-json"):
		return jsonForm
	case strings.HasSuffix(transformation, "-xml"):
		return xmlForm
	}
	return plainForm
}

func newForm(transformation string) *payload.Form {
	return &payload.Form{
		Name: "stomp" + transformation,
		Cost: func(m *message.Message) int {
			if cost := advisoryOf(m).cost(); cost > 0 || mapSyntax(m, transformation) == "" {
				return cost
			}
			return payload.DecodingCost(m, payload.TextCopies)
		},
		Apply: func(m *message.Message) *message.Message {
			if a := advisoryOf(m); a.cost() > 0 {
				return withText(m, a.command(), "jms-advisory"+cmp.Or(transformation, "-json"))
			}
			return transformMap(m, transformation)
		},
	}
}

// mapSyntax returns "-json" or "-xml" if m is a map that is delivered as text, and otherwise "". The
// subscription's transformation overrides the producer's. A statistics reply needs neither.
func mapSyntax(m *message.Message, transformation string) string {
	if m.Format != message.Map || m.Encoding != message.OpenWire {
		return ""
	}
	if transformation == "" {
		sent, _ := m.Property("transformation")
		transformation, _ = sent.(string)
	}
	switch {
	case strings.HasSuffix(transformation, "-json"):
		return "-json"
	case strings.HasSuffix(transformation, "-xml") || m.Type == "Advisory":
		return "-xml"
	}
	return ""
}

// transformMap converts a map message to XML or JSON text in the layout that ActiveMQ uses.
func transformMap(m *message.Message, transformation string) *message.Message {
	syntax := mapSyntax(m, transformation)
	if syntax == "" {
		return m
	}
	var entries []wire.Property
	if len(m.Body) > 0 {
		var err error
		if entries, err = wire.DecodeMap(m.Body); err != nil {
			return payload.Unconverted(m, err).With("transformation-error", err.Error())
		}
	}
	return withText(m, elementOf(entries), "jms-map"+syntax)
}

// withText returns m as a text message with the JSON or XML of root.
func withText(m *message.Message, root element, transformation string) *message.Message {
	text := m.With("transformation", transformation)
	if strings.HasSuffix(transformation, "-json") {
		text.Body = element{children: []element{root}}.appendJSON(nil)
	} else {
		text.Body = root.appendXML(nil, "")
	}
	text.Format, text.Encoding = message.Text, message.Canonical
	return text
}

// An element is a node of the tree from which both the XML and the JSON text are generated. Its
// name is the Java type of its value, or the name of a field.
type element struct {
	name     string
	class    string // the Java class of a field, if its declaration leaves that open
	text     string
	array    bool // JSON has an array even for one such element
	literal  bool // the text is a JSON number or boolean
	children []element
}

func elementOf(v any) element {
	scalar := func(name string, literal bool) element {
		text, _ := propertyText(v)
		return element{name: name, text: text, literal: literal}
	}
	finite := func(f float64) bool { return !math.IsNaN(f) && !math.IsInf(f, 0) }
	switch v := v.(type) {
	case string:
		return scalar("string", false)
	case bool:
		return scalar("boolean", true)
	case int8:
		return scalar("byte", true)
	case int16:
		return scalar("short", true)
	case int32:
		return scalar("int", true)
	case int64:
		return scalar("long", true)
	case float32:
		return scalar("float", finite(float64(v)))
	case float64:
		return scalar("double", finite(v))
	case wire.Char:
		return element{name: "char", text: string(rune(v))}
	case []byte:
		return element{name: "byte-array", text: base64.StdEncoding.EncodeToString(v)}
	case []any:
		list := element{name: "list"}
		for _, item := range v {
			list.children = append(list.children, elementOf(item))
		}
		return list
	case []wire.Property:
		table := element{name: "map"}
		for _, p := range v {
			table.children = append(table.children, element{name: "entry", children: []element{elementOf(p.Name), elementOf(p.Value)}})
		}
		return table
	}
	return element{name: "null"}
}

var xmlEntities = map[rune]string{'<': "&lt;", '>': "&gt;", '&': "&amp;", '"': "&quot;", '\'': "&apos;", '\r': "&#xd;"}

func (e element) appendXML(b []byte, indent string) []byte {
	if len(e.children) == 0 && (e.name == "null" || e.name == "map" || e.name == "list") {
		return fmt.Appendf(b, "%s<%s/>", indent, e.name)
	}
	if b = fmt.Appendf(b, "%s<%s", indent, e.name); e.class != "" {
		b = fmt.Appendf(b, " class=%q", e.class)
	}
	b = append(b, '>')
	for _, r := range e.text {
		switch entity := xmlEntities[r]; {
		case entity != "":
			b = append(b, entity...)
		case r < ' ' && r != '\n' && r != '\t', r == 0xFFFE, r == 0xFFFF: // XML 1.0 cannot express these
			b = append(b, "\uFFFD"...)
		default:
			b = append(b, string(r)...)
		}
	}
	for _, child := range e.children {
		b = child.appendXML(append(b, '\n'), indent+"  ")
	}
	if len(e.children) > 0 {
		b = append(append(b, '\n'), indent...)
	}
	return fmt.Appendf(b, "</%s>", e.name)
}

// appendJSON writes the children as an object. Several children of one name become an array.
func (e element) appendJSON(b []byte) []byte {
	if e.literal {
		return append(b, e.text...)
	}
	if len(e.children) == 0 {
		quoted, _ := json.Marshal(e.text) // a string can always be marshalled
		return append(b, quoted...)
	}
	var names []string
	byName := map[string][]element{}
	for _, child := range e.children {
		if byName[child.name] == nil {
			names = append(names, child.name)
		}
		byName[child.name] = append(byName[child.name], child)
	}
	before := "{"
	if e.class != "" {
		before = fmt.Sprintf(`{"@class":%q,`, e.class)
	}
	for _, name := range names {
		b, before = fmt.Appendf(b, "%s%q:", before, name), ","
		group := byName[name]
		if len(group) == 1 && !group[0].array {
			b = group[0].appendJSON(b)
			continue
		}
		b = append(b, '[')
		for _, child := range group {
			b = append(child.appendJSON(b), ',')
		}
		b[len(b)-1] = ']'
	}
	return append(b, '}')
}
