// Package xstream writes JMS maps and streams as XML or JSON, and parses maps. The layout is that of the XStream
// library, which ActiveMQ uses for STOMP clients:
//
//	{"map":{"entry":[{"string":"count","int":1},{"string":["colour","red"]}]}}
//	{"stream":{"item":[{"int":1},{"string":"red"}]}}
//
// ActiveMQ has no text for a stream.
package xstream

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strconv"

	"github.com/quorate/quorate/internal/base/java"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// An Element is a node of the tree from which both the XML and the JSON text are generated. Its
// Name is the Java type of its value, or the name of a field.
type Element struct {
	Name     string
	Class    string // the Java class of a field, if its declaration leaves that open
	Text     string
	Array    bool // JSON has an array even for one such element
	Literal  bool // the text is a JSON number or boolean
	Children []Element
}

// OfMap decodes the body of an OpenWire map message.
func OfMap(body []byte) (Element, error) {
	if len(body) == 0 {
		return Element{Name: "map"}, nil
	}
	entries, err := wire.DecodeMap(body)
	return Of(entries), err
}

// OfStream decodes the body of an OpenWire stream message. Each value has its own item, because JSON would
// otherwise group the values by type, and lose their order.
func OfStream(body []byte) (Element, error) {
	values, err := wire.DecodeStream(body)
	root := Element{Name: "stream"}
	for _, v := range values {
		root.Children = append(root.Children, Element{Name: "item", Array: true, Children: []Element{Of(v)}})
	}
	return root, err
}

// Of returns the element for a value of a map or stream.
func Of(v any) Element {
	scalar := func(name string, literal bool) Element {
		text, _ := Scalar(v)
		return Element{Name: name, Text: text, Literal: literal}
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
		return Element{Name: "char", Text: string(rune(v))}
	case []byte:
		return Element{Name: "byte-array", Text: base64.StdEncoding.EncodeToString(v)}
	case []any:
		list := Element{Name: "list"}
		for _, item := range v {
			list.Children = append(list.Children, Of(item))
		}
		return list
	case []wire.Property:
		table := Element{Name: "map"}
		for _, p := range v {
			table.Children = append(table.Children, Element{Name: "entry", Children: []Element{Of(p.Name), Of(p.Value)}})
		}
		return table
	}
	return Element{Name: "null"}
}

// XML returns e as an XML document.
func (e Element) XML() []byte { return e.appendXML(nil, "") }

// JSON returns e as a JSON object with one member.
func (e Element) JSON() []byte { return Element{Children: []Element{e}}.appendJSON(nil) }

var xmlEntities = map[rune]string{'<': "&lt;", '>': "&gt;", '&': "&amp;", '"': "&quot;", '\'': "&apos;", '\r': "&#xd;"}

func (e Element) appendXML(b []byte, indent string) []byte {
	if len(e.Children) == 0 && (e.Name == "null" || e.Name == "map" || e.Name == "list") {
		return fmt.Appendf(b, "%s<%s/>", indent, e.Name)
	}
	if b = fmt.Appendf(b, "%s<%s", indent, e.Name); e.Class != "" {
		b = fmt.Appendf(b, " class=%q", e.Class)
	}
	b = append(b, '>')
	for _, r := range e.Text {
		switch entity := xmlEntities[r]; {
		case entity != "":
			b = append(b, entity...)
		case r < ' ' && r != '\n' && r != '\t', r == 0xFFFE, r == 0xFFFF: // XML 1.0 cannot express these
			b = append(b, "\uFFFD"...)
		default:
			b = append(b, string(r)...)
		}
	}
	for _, child := range e.Children {
		b = child.appendXML(append(b, '\n'), indent+"  ")
	}
	if len(e.Children) > 0 {
		b = append(append(b, '\n'), indent...)
	}
	return fmt.Appendf(b, "</%s>", e.Name)
}

// appendJSON writes the children as an object. Several children of one name become an array.
func (e Element) appendJSON(b []byte) []byte {
	if e.Literal {
		return append(b, e.Text...)
	}
	if len(e.Children) == 0 {
		quoted, _ := json.Marshal(e.Text) // a string can always be marshalled
		return append(b, quoted...)
	}
	var names []string
	byName := map[string][]Element{}
	for _, child := range e.Children {
		if byName[child.Name] == nil {
			names = append(names, child.Name)
		}
		byName[child.Name] = append(byName[child.Name], child)
	}
	before := "{"
	if e.Class != "" {
		before = fmt.Sprintf(`{"@class":%q,`, e.Class)
	}
	for _, name := range names {
		b, before = fmt.Appendf(b, "%s%q:", before, name), ","
		group := byName[name]
		if len(group) == 1 && !group[0].Array {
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

// Scalar formats a value like Java's toString. It reports false for values that have
// no such text, such as maps and lists.
func Scalar(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case bool:
		return strconv.FormatBool(v), true
	case int8:
		return strconv.FormatInt(int64(v), 10), true
	case int16:
		return strconv.FormatInt(int64(v), 10), true
	case int32:
		return strconv.FormatInt(int64(v), 10), true
	case int64:
		return strconv.FormatInt(v, 10), true
	case message.Char:
		return string(rune(v)), true
	case float32:
		return java.FormatFloat(float64(v), 32), true
	case float64:
		return java.FormatFloat(v, 64), true
	}
	return "", false
}
