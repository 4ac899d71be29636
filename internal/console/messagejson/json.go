package messagejson

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/java"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console/model"
)

// bodyPart is the size of the parts in which a long body is encoded. It needs no padding in Base64.
const bodyPart = 48 << 10

// writeOptions let the name of a queue, a user or a consumer have any bytes.
var writeOptions = json.JoinOptions(jsontext.AllowInvalidUTF8(true), json.Deterministic(true))

// Write writes the message as JSON on one line, without a newline. It encodes a long body in parts, because escapes can
// make it six times as large.
func (o *Message) Write(w io.Writer) error {
	if len(o.Body.Text)+len(o.Body.Base64) <= bodyPart {
		return json.MarshalWrite(w, o, writeOptions)
	}
	short, marker := *o, rand.Text()[:24] // also valid Base64
	if short.Body.Text != "" {
		short.Body.Text = marker
	}
	if len(short.Body.Base64) > 0 {
		short.Body.Base64, _ = base64.StdEncoding.DecodeString(marker)
	}
	frame, err := json.Marshal(&short, writeOptions)
	write := func(b []byte) {
		if err == nil {
			_, err = w.Write(b)
		}
	}
	head, tail, _ := bytes.Cut(frame, []byte(marker))
	write(head)
	var encoded []byte
	for text := o.Body.Text; text != "" && err == nil; {
		part := truncate(text, bodyPart)
		if encoded, err = jsontext.AppendQuote(encoded[:0], part); err == nil {
			write(encoded[1 : len(encoded)-1])
		}
		text = text[len(part):]
	}
	if between, rest, both := bytes.Cut(tail, []byte(marker)); both {
		write(between)
		tail = rest
	}
	for part := range slices.Chunk(o.Body.Base64, bodyPart) {
		encoded = base64.StdEncoding.AppendEncode(encoded[:0], part)
		write(encoded)
	}
	write(tail)
	return err
}

var readOptions = json.JoinOptions(json.RejectUnknownMembers(true), json.MatchCaseInsensitiveNames(true))

// Unmarshal decodes a NewMessage or a slice of them. It refuses what it would have to ignore or change: unknown fields,
// repeated names and invalid UTF-8. Empty input leaves v unchanged.
func Unmarshal(r io.Reader, v any) error { return unmarshal(r, v, readOptions) }

// UnmarshalAtMost returns an Unmarshal that stops before it decodes more than most messages.
func UnmarshalAtMost(most int) func(io.Reader, any) error {
	return func(r io.Reader, v any) error {
		n, tooMany := 0, fmt.Errorf("the batch has too many messages: at most %d are allowed", most)
		err := unmarshal(r, v, json.JoinOptions(readOptions, json.WithUnmarshalers(json.UnmarshalFromFunc(func(*jsontext.Decoder, *NewMessage) error {
			if n++; n > most {
				return tooMany
			}
			return errors.ErrUnsupported // selects the default decoding
		}))))
		if n > most {
			return tooMany
		}
		return err
	}
}

func unmarshal(r io.Reader, v any, options json.Options) error {
	d := jsontext.NewDecoder(r)
	if err := json.UnmarshalDecode(d, v, options); err == io.EOF {
		return nil
	} else if err != nil {
		return explain(err)
	}
	switch _, err := d.ReadToken(); {
	case err == nil:
		return errors.New("more than one JSON value: send one request for each")
	case err != io.EOF:
		return explain(err)
	}
	return nil
}

// explain replaces the Go terms in an error of package json.
func explain(err error) error {
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		switch {
		case errors.Is(e.Err, io.ErrUnexpectedEOF):
			return errors.New("the JSON text ends too early")
		case errors.Is(e.Err, jsontext.ErrDuplicateName):
			return fmt.Errorf("the field %s is repeated", pathOf(e.JSONPointer))
		case strings.Contains(e.Err.Error(), "invalid UTF-8"), strings.Contains(e.Err.Error(), `character '\x00' at start`):
			return fmt.Errorf("the text is not UTF-8: %w", java.ErrEncoding)
		}
		return fmt.Errorf("invalid JSON: %w", e.Err)
	}
	e, ok := errors.AsType[*json.SemanticError](err)
	if !ok {
		return err
	}
	return model.InField(fieldOf(e.JSONPointer), explainValue(e))
}

// fieldOf returns the field of a message that p points into, or "". In a list of messages, p begins with an index.
func fieldOf(p jsontext.Pointer) string {
	for token := range p.Tokens() {
		if _, err := strconv.Atoi(token); err != nil {
			return broker.Clip(token)
		}
	}
	return ""
}

func explainValue(e *json.SemanticError) error {
	switch {
	case errors.Is(e.Err, json.ErrUnknownName):
		return fmt.Errorf("unknown field %s", pathOf(e.JSONPointer))
	case e.JSONPointer == "":
		return fmt.Errorf("expected %s", expectation(e.GoType))
	case e.Err == nil, errors.Is(e.Err, strconv.ErrSyntax), e.GoType == reflect.TypeFor[time.Time]():
		return fmt.Errorf("the field %s must be %s", pathOf(e.JSONPointer), expectation(e.GoType))
	}
	return fmt.Errorf("the field %s: %w", pathOf(e.JSONPointer), e.Err)
}

func pathOf(p jsontext.Pointer) string {
	return fmt.Sprintf("%.200q", strings.Join(slices.Collect(p.Tokens()), "."))
}

// expectation describes the JSON value of a Go type.
func expectation(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[time.Time]():
		return `a time such as "2030-01-31T12:00:00Z"`
	case t == reflect.TypeFor[Body]():
		return `an object such as {"text":"hello"}`
	case t == reflect.TypeFor[[]byte]():
		return "a string with Base64"
	case t == nil, t.Kind() == reflect.Struct, t.Kind() == reflect.Map:
		return "a JSON object"
	case t.Kind() == reflect.Slice:
		return "a JSON array"
	case t.Kind() == reflect.String:
		return "a string"
	case t.Kind() == reflect.Bool:
		return "true or false"
	}
	return "a whole number"
}
