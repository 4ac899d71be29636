package messagejson

import (
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/message"
)

// maxDepth limits the nesting of lists and maps, as the stored form does.
const maxDepth = 16

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (v *Values) UnmarshalJSONFrom(d *jsontext.Decoder) (err error) {
	if d.PeekKind() == 'n' {
		*v = nil
		return d.SkipValue()
	}
	*v, err = readMembers(d, 0)
	return err
}

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (l *List) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	v, err := readValue(d, -1, nil)
	list, isList := v.([]any)
	if *l = list; err == nil && v != nil && !isList {
		return errors.New("expected an array")
	}
	return err
}

func readMembers(d *jsontext.Decoder, depth int) ([]message.Property, error) {
	if t, err := d.ReadToken(); err != nil {
		return nil, err
	} else if t.Kind() != '{' {
		return nil, errors.New(`expected an object such as {"name":"value"}`)
	}
	all := []message.Property{}
	for d.PeekKind() != '}' {
		name, err := d.ReadToken()
		if err != nil {
			return nil, err
		}
		p := message.Property{Name: name.String()}
		if p.Value, err = readValue(d, depth, &p.Name); err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	_, err := d.ReadToken()
	return all, err
}

// readValue reads a value inside depth lists and maps. name is that of its member, or nil if the value cannot replace a name.
func readValue(d *jsontext.Decoder, depth int, name *string) (any, error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("lists and maps are nested more than %d levels deep", maxDepth)
	}
	t, err := d.ReadToken()
	if err != nil {
		return nil, err
	}
	switch t.Kind() {
	case 't', 'f':
		return t.Bool(), nil
	case '"':
		return t.String(), nil
	case '0':
		return plainNumber(t.String())
	case '[':
		return readElements(d, depth+1)
	case '{':
		return readTyped(d, depth, name)
	}
	return nil, nil
}

func readElements(d *jsontext.Decoder, depth int) ([]any, error) {
	all := []any{}
	for d.PeekKind() != ']' {
		v, err := readValue(d, depth, nil)
		if err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	_, err := d.ReadToken()
	return all, err
}

// plainNumber returns a number with the type that Java gives to such a literal, or a long if an int is too small.
func plainNumber(text string) (any, error) {
	if strings.ContainsAny(text, ".eE") {
		return Typed("double", text)
	}
	n, err := parseInteger[int64](text, "long")
	if n == int64(int32(n)) {
		return int32(n), err
	}
	return n, err
}

var errUntyped = errors.New(`an object must name one type, as in {"long":1} or {"map":{"a":1}}`)

// readTyped reads the rest of an object that stands for one value.
func readTyped(d *jsontext.Decoder, depth int, name *string) (v any, err error) {
	t, err := d.ReadToken()
	if err != nil {
		return nil, err
	}
	switch kind := t.String(); {
	case kind == "map":
		v, err = readMembers(d, depth+1)
	case name != nil && (kind == "name" || kind == "value"):
		v, err = readRenamed(d, depth, kind, name)
	case slices.Contains(Types, kind), kind == "rawString":
		v, err = readScalar(d, kind)
	default:
		return nil, errUntyped
	}
	if err != nil {
		return nil, err
	}
	if t, err = d.ReadToken(); err == nil && t.Kind() != '}' {
		err = errUntyped
	}
	return v, err
}

// readRenamed reads the members "name" and "value" in any order. The caller has read the name of the first.
func readRenamed(d *jsontext.Decoder, depth int, first string, name *string) (any, error) {
	var err error
	members := map[string]any{}
	if members[first], err = readValue(d, depth, nil); err != nil {
		return nil, err
	}
	t, err := d.ReadToken()
	if err != nil {
		return nil, err
	}
	second := t.String()
	if second == first || second != "name" && second != "value" {
		return nil, errUntyped
	}
	if members[second], err = readValue(d, depth, nil); err != nil {
		return nil, err
	}
	var isText bool
	if *name, isText = members["name"].(string); !isText {
		return nil, errors.New("a name must be a string")
	}
	return members["value"], nil
}

func readScalar(d *jsontext.Decoder, kind string) (any, error) {
	t, err := d.ReadToken()
	switch {
	case err != nil:
		return nil, err
	case t.Kind() == '{', t.Kind() == '[', t.Kind() == 'n':
		return nil, fmt.Errorf("the type %s needs a number or a string", kind)
	case kind == "char" && t.Kind() == '0':
		return parseInteger[message.Char](t.String(), kind)
	}
	return Typed(kind, t.String())
}

// Types lists the types that a user can give to a text; see Typed.
var Types = []string{"string", "boolean", "byte", "short", "int", "long", "float", "double", "char", "bytes"}

// Typed converts a text to a value of one of the Types. The text of bytes is Base64.
func Typed(kind, text string) (any, error) {
	switch kind {
	case "boolean":
		if text != "true" && text != "false" {
			return nil, fmt.Errorf("%.40q is not a boolean: expected true or false", text)
		}
		return text == "true", nil
	case "byte":
		return parseInteger[int8](text, kind)
	case "short":
		return parseInteger[int16](text, kind)
	case "int":
		return parseInteger[int32](text, kind)
	case "long":
		return parseInteger[int64](text, kind)
	case "float":
		bits, err := parseFloat(text, kind, 32)
		return math.Float32frombits(uint32(bits)), err
	case "double":
		bits, err := parseFloat(text, kind, 64)
		return math.Float64frombits(bits), err
	case "char":
		r, size := utf8.DecodeRuneInString(text)
		if size == 0 || size != len(text) || r > math.MaxUint16 {
			return nil, fmt.Errorf("%.40q is not a char: expected one character up to U+FFFF", text)
		}
		return message.Char(r), nil
	case "bytes", "rawString":
		raw, err := base64.StdEncoding.AppendDecode([]byte{}, []byte(text))
		if err != nil {
			return nil, fmt.Errorf("the type %s needs Base64: %w", kind, err)
		} else if kind == "rawString" {
			return string(raw), nil
		}
		return raw, nil
	}
	return text, nil
}

func parseInteger[T int8 | int16 | int32 | int64 | message.Char](text, kind string) (T, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if errors.Is(err, strconv.ErrSyntax) {
		return 0, fmt.Errorf("the type %s needs a whole number, and %.40q is none", kind, text)
	}
	if err != nil || int64(T(n)) != n {
		return 0, fmt.Errorf("%.40s is outside the range of the type %s", text, kind)
	}
	return T(n), nil
}

// parseFloat returns the bits of a number of the given size. It reverses specialFloat.
func parseFloat(text, kind string, size int) (bits uint64, err error) {
	digits, hasBits := strings.CutPrefix(text, "NaN:")
	var f float64
	if hasBits {
		bits, err = strconv.ParseUint(digits, 16, size)
	} else {
		f, err = strconv.ParseFloat(text, size)
	}
	switch {
	case err != nil:
		return 0, fmt.Errorf("%.40q is not a number in the range of the type %s, such as 1.5", text, kind)
	case hasBits:
		return bits, nil
	case size == 32 && math.IsNaN(f):
		return floatNaN, nil
	case size == 32:
		return uint64(math.Float32bits(float32(f))), nil
	case math.IsNaN(f):
		return doubleNaN, nil
	}
	return math.Float64bits(f), nil
}
