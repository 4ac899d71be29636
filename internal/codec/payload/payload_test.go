package payload

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/base/budget"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

func compressed(t testing.TB, format message.Format, content []byte, limit int) *message.Message {
	m := &message.Message{Format: format, Encoding: message.OpenWire, Wire: &message.Wire{Compressed: true, InflateLimit: limit}}
	var err error
	if m.Body, err = wire.Deflate(kind(m), content); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestPortableText(t *testing.T) {
	for sent, want := range map[string]string{
		"plain":                    "plain",
		"😀":                        "😀",
		"\xed\xa0\xbd\xed\xb8\x80": "😀",
		"a\xc0\x80\x00":            "a\x00\x00",
		"\xed\xa0\xbd":             "\uFFFD",
		"M\xfcller":                "M\xfcller",
	} {
		content := wire.AppendRawText(nil, []byte(sent))
		m := &message.Message{Format: message.Text}
		m.Wire = &message.Wire{RawText: SetContent(m, content)}
		for _, m := range []*message.Message{m, compressed(t, message.Text, content, 100)} {
			if got := Portable(m); string(got.Body) != want || got.Encoding != message.Canonical {
				t.Errorf("%q with %+v becomes %q, want %q", sent, m.Wire, got.Body, want)
			}
		}
	}
}

func TestBodyAboveTheLimitStaysCompressed(t *testing.T) {
	for _, format := range []message.Format{message.Bytes, message.Text, message.Map} {
		m := compressed(t, format, make([]byte, 101), 100)
		got := Portable(m)
		if _, marked := got.Property(PropError); !marked || got.Format != message.Bytes || !bytes.Equal(got.Body, m.Body) {
			t.Errorf("format %d becomes %+v", format, got)
		}
	}
	if got := Portable(compressed(t, message.Bytes, make([]byte, 100), 100)); len(got.Body) != 100 || got.Properties != nil {
		t.Errorf("a body at the limit becomes %+v", got)
	}
}

func TestPreviewInflatesOnlyTheBeginning(t *testing.T) {
	text := []byte(strings.Repeat("x", 3*minPreview))
	for _, m := range []*message.Message{compressed(t, message.Bytes, text, 1<<30), compressed(t, message.Text, wire.AppendText(nil, text), 1<<30)} {
		if got := Preview(m, 10).Body; len(got) <= 10 || len(got) > 2*minPreview || !bytes.HasPrefix(text, got) {
			t.Errorf("the preview of format %d has %d bytes", m.Format, len(got))
		}
	}
}

func FuzzPortable(f *testing.F) {
	f.Add(compressed(f, message.Text, wire.AppendText(nil, []byte("é")), 0).Body, uint8(message.Text), true)
	f.Add([]byte{0, 0, 0, 1, 0xfc}, uint8(message.Text), false)
	f.Fuzz(func(t *testing.T, content []byte, format uint8, isCompressed bool) {
		const limit = 1 << 10
		m := &message.Message{Format: message.Format(format % 6), Body: content, Encoding: message.OpenWire, Wire: &message.Wire{Compressed: isCompressed, InflateLimit: limit}}
		if !isCompressed {
			m.Wire.RawText = SetContent(m, content)
		}
		if got := Portable(m); got.Wire.Essential() || len(got.Body) > max(limit, len(content)) {
			t.Errorf("%q becomes %+v", content, got)
		}
	})
}

func TestFormsShareAnInflatedBody(t *testing.T) {
	b, m := budget.New(0), compressed(t, message.Bytes, make([]byte, 2*budget.Free), 1<<30)
	noWait := make(chan struct{})
	close(noWait)
	convert := func(name string, m message.Message) (*message.Message, error) {
		f := Form{Name: name, Cost: func(*message.Message) int { return 0 }}
		m.Body = bytes.Clone(m.Body) // as on an edge
		return f.Convert(b.Hold(budget.Convert, noWait), &m)
	}
	first, _ := convert("one", *m)
	if second, err := convert("two", *m); err != nil || second != first || len(first.Body) != 2*budget.Free {
		t.Errorf("the second consumer does not share the inflated message: %v", err)
	}
	if _, err := convert("one", *m.With("other", true)); !errors.Is(err, budget.ErrCanceled) {
		t.Errorf("another message did not wait for memory: %v", err)
	}
}

func TestTooCostlyConversionKeepsTheStoredBody(t *testing.T) {
	h := budget.New(0).Hold(budget.Convert, nil)
	f := Form{Cost: func(*message.Message) int { return h.Largest() + 1 }}
	got, err := f.Convert(h, &message.Message{Format: message.Map, Body: []byte("stored")})
	if _, explained := got.Property(PropError); err != nil || !explained || got.Format != message.Bytes || string(got.Body) != "stored" {
		t.Errorf("got %+v, %v", got, err)
	}
}
