package openwire

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
)

// recordedMessages returns the messages that ActiveMQ's client sent in all recordings.
func recordedMessages(t *testing.T) []*Message {
	var all []*Message
	for _, rec := range recordings(t) {
		rewrite(t, rec, 0, func(d Data) {
			if m, ok := d.(*Message); ok {
				all = append(all, m)
			}
		})
	}
	return all
}

// TestBodies decodes the bodies and properties that ActiveMQ's client wrote, and checks that
// re-encoding yields the same bytes.
func TestBodies(t *testing.T) {
	texts := make(map[string]int)
	for _, m := range recordedMessages(t) {
		content := m.Content
		if m.Compressed {
			var err error
			if content, err = Inflate(m.Kind, content, 1000); err != nil {
				t.Fatalf("%v: %v", m.Kind, err)
			}
			packed, err := Deflate(m.Kind, content)
			if err != nil {
				t.Fatal(err)
			}
			if again, err := Inflate(m.Kind, packed, 1000); err != nil || !bytes.Equal(again, content) {
				t.Errorf("%v: %q became %q, %v", m.Kind, content, again, err)
			}
		}
		var again []byte
		var err error
		switch m.Kind {
		case TypeTextMessage:
			var text []byte
			if text, err = DecodeText(content); text != nil {
				again = AppendText(nil, text)
			}
			texts[string(text)]++
		case TypeMapMessage:
			again = remap(t, content)
		case TypeStreamMessage:
			var values []any
			if values, err = DecodeStream(content); err == nil {
				if want := []any{true, Char('€'), strings.Repeat("x", 9000)}; !reflect.DeepEqual(values, want) {
					t.Errorf("the stream is %.200v", values)
				}
				again, err = AppendStream(nil, values)
			}
		default:
			again = content
		}
		if err != nil || !bytes.Equal(again, content) {
			t.Errorf("%v: %v\n got %.200x\nwant %.200x", m.Kind, err, again, content)
		}
		if m.Properties != nil {
			if again := remap(t, m.Properties); !bytes.Equal(again, m.Properties) {
				t.Errorf("properties:\n got %x\nwant %x", again, m.Properties)
			}
		}
	}
	if texts["grüße 𝄞"] != 6 || texts[""] != 6 || texts[strings.Repeat("x", 100)] != 2 {
		t.Errorf("texts: %v", texts)
	}
}

func remap(t *testing.T, b []byte) []byte {
	t.Helper()
	m, err := DecodeMap(b)
	if err != nil {
		t.Fatal(err)
	}
	again, err := AppendMap(nil, m)
	if err != nil {
		t.Fatal(err)
	}
	return again
}

// TestProperties compares the typed properties of a message with those that the
// recorder's client set.
func TestProperties(t *testing.T) {
	for _, m := range recordedMessages(t) {
		if m.JMSType != "greeting" {
			continue
		}
		got := make(map[string]any)
		properties, err := DecodeMap(m.Properties)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range properties {
			got[p.Name] = p.Value
		}
		want := map[string]any{"bool": true, "byte": int8(-1), "short": int16(-2), "int": int32(-3), "long": int64(-4),
			"float": float32(1.5), "double": -2.5, "text": "é", "map": []Property{{"key", []any{"value"}}}}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("\n got %v\nwant %v", got, want)
		}
		if m.GroupID != "g" || m.CorrelationID != "" || m.Blank != BlankCorrelationID || m.Priority != 7 || !m.Persistent || m.ReplyTo.Kind != TypeTempQueue {
			t.Errorf("%+v", m)
		}
		return
	}
	t.Fatal("no greeting was recorded")
}

func TestNull(t *testing.T) {
	for _, null := range [][]byte{nil, {0xff, 0xff, 0xff, 0xff}} {
		if text, err := DecodeText(null); text != nil || err != nil {
			t.Errorf("text %q, %v", text, err)
		}
		if m, err := DecodeMap(null); m != nil || err != nil {
			t.Errorf("map %v, %v", m, err)
		}
	}
	if text, err := DecodeText([]byte{0, 0, 0, 0}); text == nil || len(text) != 0 || err != nil {
		t.Errorf("an empty text is %q, %v", text, err)
	}
}

// TestUTF checks the encoding against Java's [Java SE DataInput, Modified UTF-8], and the decoding
// of unpaired surrogates.
func TestUTF(t *testing.T) {
	for _, tt := range []struct{ text, java string }{
		{"a\x00b", "a\xc0\x80b"}, {"é", "\xc3\xa9"}, {"€", "\xe2\x82\xac"}, {"𝄞!", "\xed\xa0\xb4\xed\xb4\x9e!"}, {"12345678\x00", "12345678\xc0\x80"},
	} {
		java := appendUTF(nil, tt.text)
		if n, _ := utfLen(tt.text); string(java) != tt.java || n != len(java) {
			t.Errorf("%q: got %q of %d bytes, want %q", tt.text, java, n, tt.java)
		}
		if text, err := decodeUTF(java, false); string(text) != tt.text || err != nil {
			t.Errorf("%q was read as %q, %v", tt.text, text, err)
		}
	}
	for java, want := range map[string]string{
		"\xed\xa0\xb4": "\ufffd", "\xed\xa0\xb4a": "\ufffda", "\xed\xb4\x9e": "\ufffd", "\xed\xa0\xb4\xed\xa0\xb4\xed\xb4\x9e": "\ufffd𝄞",
	} {
		if text, err := decodeUTF([]byte(java), false); string(text) != want || err != nil {
			t.Errorf("%q was read as %q, %v, want %q", java, text, err, want)
		}
	}
	for _, bad := range []string{"\xff", "\xc3", "\xe2\x82", "\xf0\x9d\x84\x9e", "\x80", "\xc3\x29"} {
		if text, err := decodeUTF([]byte(bad), false); !errors.Is(err, ErrMalformed) {
			t.Errorf("%q was read as %q", bad, text)
		}
	}
	if got := appendUTF(nil, "a\xffb"); string(got) != "a\xef\xbf\xbdb" {
		t.Errorf("invalid UTF-8 became %q", got)
	}
}

func TestMessageID(t *testing.T) {
	for text, want := range map[string]*MessageID{
		"ID:host-1-2:3:-1:4:5": {ProducerID: &ProducerID{"ID:host-1-2:3", -1, 4}, ProducerSequenceID: 5},
		"a:1:2:+3":             nil, "1:2:3": nil, "": nil, "ID:x": nil, "a:b:c:d": nil, "::::": nil,
	} {
		producer, sequence, ok := ParseMessageID(text)
		if ok != (want != nil) {
			t.Errorf("%q: %v", text, ok)
		} else if ok && (producer != *want.ProducerID || sequence != want.ProducerSequenceID || want.String() != text) {
			t.Errorf("%q became %+v and %d, and %q", text, producer, sequence, want)
		}
	}
	if s := (&MessageID{TextView: "foreign"}).String(); s != "ID:foreign" {
		t.Errorf("a foreign identifier is %q", s)
	}
}
