package stomp

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/quorate/quorate/internal/base/budget"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

const (
	maxMapDepth = 32  // nested elements
	parseCopies = 200 // the memory for parsing a map, relative to its text
)

// transformSent turns the text of a SEND frame into a map message, if its transformation header asks
// for that. As in ActiveMQ, a text that cannot be converted stays a text, with the property transformation-error.
func (s *session) transformSent(m *message.Message, transformation string) (*message.Message, error) {
	if m.Format != message.Text {
		return m, nil
	}
	switch transformation {
	case "jms-map-json", "jms-map-xml":
	case "jms-object-json", "jms-object-xml", "jms-json", "jms-xml", "jms-advisory-json", "jms-advisory-xml":
		return m.With("transformation-error", "the broker creates no Java objects; it converts only jms-map-json and jms-map-xml"), nil
	default:
		return m, nil
	}
	if cost := parseCopies * len(m.Body); cost > budget.Free {
		if err := s.bc.MaySend(m.Destination); err != nil {
			return m, err
		}
		memory := s.bc.Budget().Hold(budget.Convert, s.Over)
		defer memory.Release()
		if cost > memory.Largest() {
			return m.With("transformation-error", fmt.Sprintf("broker.memory allows a map of %d bytes", memory.Largest()/parseCopies)), nil
		}
		if err := memory.Resize(cost); err != nil {
			return m, err
		}
	}
	body, err := parseMap(m.Body, transformation == "jms-map-json")
	if err != nil {
		return m.With("transformation-error", fmt.Sprintf("%.200s", err)), nil
	}
	m.Body, m.Format, m.Encoding = body, message.Map, message.OpenWire
	return m, nil
}

// parseMap is the inverse of transformMap. It returns the body of an OpenWire map message.
func parseMap(text []byte, isJSON bool) ([]byte, error) {
	var document element
	var err error
	if isJSON {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		if err = document.readJSON(d, "", 0); err == nil && len(document.children) == 1 {
			document = document.children[0]
		}
	} else {
		err = document.readXML(xml.NewDecoder(bytes.NewReader(text)), 0)
	}
	if err != nil {
		return nil, err
	}
	if len(document.children) == 1 {
		v, err := document.children[0].value()
		if err != nil {
			return nil, err
		}
		if entries, ok := v.([]wire.Property); ok {
			body, err := wire.AppendMap(nil, entries)
			if err == nil {
				_, err = wire.DecodeMap(body) // applies the limits that the consumers meet
			}
			return body, err
		}
	}
	return nil, errors.New(`the root element must be "map"`)
}

var errTooDeep = fmt.Errorf("the map has more than %d levels", maxMapDepth)

// readXML reads the contents of e. At depth 0 it stops after the root element.
func (e *element) readXML(d *xml.Decoder, depth int) error {
	var text strings.Builder
	for depth <= maxMapDepth {
		token, err := d.Token()
		switch t := token.(type) {
		case nil:
			return err
		case xml.CharData:
			text.Write(t)
		case xml.EndElement:
			e.text = text.String()
			return nil
		case xml.StartElement:
			if slices.ContainsFunc(t.Attr, func(a xml.Attr) bool { return a.Name.Local == "reference" }) {
				return errors.New(`the attribute "reference" is not supported: repeat the value`)
			}
			e.children = append(e.children, element{name: t.Name.Local})
			if err := e.children[len(e.children)-1].readXML(d, depth+1); err != nil || depth == 0 {
				return err
			}
		}
	}
	return errTooDeep
}

// readJSON adds the next value to e as a child with the given name. An array adds one child for each item.
func (e *element) readJSON(d *json.Decoder, name string, depth int) error {
	token, err := d.Token()
	if err != nil {
		return err
	} else if depth > maxMapDepth {
		return errTooDeep
	}
	if token != json.Delim('[') {
		e.children = append(e.children, element{name: name})
		e = &e.children[len(e.children)-1]
	}
	if _, nested := token.(json.Delim); !nested {
		if token != nil {
			e.text = fmt.Sprint(token)
		}
		return nil
	}
	for d.More() {
		if token == json.Delim('{') {
			key, err := d.Token()
			if err != nil {
				return err
			}
			name = fmt.Sprint(key)
		}
		if err := e.readJSON(d, name, depth+1); err != nil {
			return err
		}
	}
	_, err = d.Token()
	return err
}

// value is the inverse of elementOf.
func (e element) value() (any, error) {
	switch e.name {
	case "list":
		return e.items()
	case "map", "linked-hash-map":
		return e.entries()
	}
	if len(e.children) > 0 {
		return nil, fmt.Errorf("%.40q contains elements, but is not a map or list", e.name)
	}
	switch e.name {
	case "null":
		return nil, e.refuseText()
	case "string":
		return e.text, nil
	case "boolean":
		return strconv.ParseBool(e.text)
	case "byte":
		n, err := strconv.ParseInt(e.text, 10, 8)
		return int8(n), err
	case "short":
		n, err := strconv.ParseInt(e.text, 10, 16)
		return int16(n), err
	case "int":
		n, err := strconv.ParseInt(e.text, 10, 32)
		return int32(n), err
	case "long":
		return strconv.ParseInt(e.text, 10, 64)
	case "float":
		f, err := strconv.ParseFloat(e.text, 32)
		return float32(f), err
	case "double":
		return strconv.ParseFloat(e.text, 64)
	case "char":
		if units := utf16.Encode([]rune(e.text)); len(units) == 1 {
			return wire.Char(units[0]), nil
		}
		return nil, fmt.Errorf("%.20q is not one character", e.text)
	case "byte-array":
		return base64.StdEncoding.DecodeString(strings.Join(strings.Fields(e.text), ""))
	}
	return nil, fmt.Errorf("%.40q is not a type of a JMS map, such as map, string or int", e.name)
}

func (e element) items() (list []any, err error) {
	list, err = make([]any, len(e.children)), e.refuseText()
	for i := 0; i < len(list) && err == nil; i++ {
		list[i], err = e.children[i].value()
	}
	return list, err
}

func (e element) entries() ([]wire.Property, error) {
	entries := make([]wire.Property, len(e.children))
	for i, entry := range e.children {
		pair, err := entry.items()
		if err != nil {
			return nil, err
		}
		if len(pair) != 2 || entry.children[0].name != "string" {
			return nil, fmt.Errorf("entry %d must have a string and a value", i+1)
		}
		entries[i] = wire.Property{Name: entry.children[0].text, Value: pair[1]}
	}
	return entries, e.refuseText()
}

// refuseText returns an error if e has text, which the conversion would lose.
func (e element) refuseText() error {
	if strings.TrimSpace(e.text) != "" {
		return fmt.Errorf("%.40q cannot contain text", e.name)
	}
	return nil
}
