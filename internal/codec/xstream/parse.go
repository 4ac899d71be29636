package xstream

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

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// maxMapDepth limits the nesting of elements.
const maxMapDepth = 32

// ParseMap is the inverse of OfMap. It returns the body of an OpenWire map message.
func ParseMap(text []byte, isJSON bool) ([]byte, error) {
	var document Element
	var err error
	if isJSON {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		if err = document.readJSON(d, "", 0); err == nil && len(document.Children) == 1 {
			document = document.Children[0]
		}
	} else {
		err = document.readXML(xml.NewDecoder(bytes.NewReader(text)), 0)
	}
	if err != nil {
		return nil, err
	}
	if len(document.Children) == 1 {
		v, err := document.Children[0].value()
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
func (e *Element) readXML(d *xml.Decoder, depth int) error {
	var text strings.Builder
	for depth <= maxMapDepth {
		token, err := d.Token()
		switch t := token.(type) {
		case nil:
			return err
		case xml.CharData:
			text.Write(t)
		case xml.EndElement:
			e.Text = text.String()
			return nil
		case xml.StartElement:
			if slices.ContainsFunc(t.Attr, func(a xml.Attr) bool { return a.Name.Local == "reference" }) {
				return errors.New(`the attribute "reference" is not supported: repeat the value`)
			}
			e.Children = append(e.Children, Element{Name: t.Name.Local})
			if err := e.Children[len(e.Children)-1].readXML(d, depth+1); err != nil || depth == 0 {
				return err
			}
		}
	}
	return errTooDeep
}

// readJSON adds the next value to e as a child with the given name. An array adds one child for each item.
func (e *Element) readJSON(d *json.Decoder, name string, depth int) error {
	token, err := d.Token()
	if err != nil {
		return err
	} else if depth > maxMapDepth {
		return errTooDeep
	}
	if token != json.Delim('[') {
		e.Children = append(e.Children, Element{Name: name})
		e = &e.Children[len(e.Children)-1]
	}
	if _, nested := token.(json.Delim); !nested {
		if token != nil {
			e.Text = fmt.Sprint(token)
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

// value is the inverse of Of.
func (e Element) value() (any, error) {
	switch e.Name {
	case "list":
		return e.items()
	case "map", "linked-hash-map":
		return e.entries()
	}
	if len(e.Children) > 0 {
		return nil, fmt.Errorf("%.40q contains elements, but is not a map or list", e.Name)
	}
	switch e.Name {
	case "null":
		return nil, e.refuseText()
	case "string":
		return e.Text, nil
	case "boolean":
		return strconv.ParseBool(e.Text)
	case "byte":
		n, err := strconv.ParseInt(e.Text, 10, 8)
		return int8(n), err
	case "short":
		n, err := strconv.ParseInt(e.Text, 10, 16)
		return int16(n), err
	case "int":
		n, err := strconv.ParseInt(e.Text, 10, 32)
		return int32(n), err
	case "long":
		return strconv.ParseInt(e.Text, 10, 64)
	case "float":
		f, err := strconv.ParseFloat(e.Text, 32)
		return float32(f), err
	case "double":
		return strconv.ParseFloat(e.Text, 64)
	case "char":
		if units := utf16.Encode([]rune(e.Text)); len(units) == 1 {
			return wire.Char(units[0]), nil
		}
		return nil, fmt.Errorf("%.20q is not one character", e.Text)
	case "byte-array":
		return base64.StdEncoding.DecodeString(strings.Join(strings.Fields(e.Text), ""))
	}
	return nil, fmt.Errorf("%.40q is not a type of a JMS map, such as map, string or int", e.Name)
}

func (e Element) items() (list []any, err error) {
	list, err = make([]any, len(e.Children)), e.refuseText()
	for i := 0; i < len(list) && err == nil; i++ {
		list[i], err = e.Children[i].value()
	}
	return list, err
}

func (e Element) entries() ([]wire.Property, error) {
	entries := make([]wire.Property, len(e.Children))
	for i, entry := range e.Children {
		pair, err := entry.items()
		if err != nil {
			return nil, err
		}
		if len(pair) != 2 || entry.Children[0].Name != "string" {
			return nil, fmt.Errorf("entry %d must have a string and a value", i+1)
		}
		entries[i] = wire.Property{Name: entry.Children[0].Text, Value: pair[1]}
	}
	return entries, e.refuseText()
}

// refuseText returns an error if e has text, which the conversion would lose.
func (e Element) refuseText() error {
	if strings.TrimSpace(e.Text) != "" {
		return fmt.Errorf("%.40q cannot contain text", e.Name)
	}
	return nil
}
