package stomp

import (
	"bytes"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/codec/payload"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/message"
)

func TestHeadersFromOtherProtocols(t *testing.T) {
	text := &message.Message{Format: message.Text, Body: []byte("body")}
	for name, c := range map[string]struct {
		m            *message.Message
		header, want string
	}{
		"type property":        {text.With("type", "order"), "type", "order"},
		"correlation property": {text.With("correlation-id", "7"), "correlation-id", "7"},
		"field and property":   {(&message.Message{Type: "field"}).With("type", "order"), "type", "field"},
		"sender's original":    {text.With("original-destination", "/queue/a"), "original-destination", "/queue/a"},
		"browser property":     {text.With("browser", "Firefox"), "browser", "Firefox"},
		"end of a browse":      {text.With("browser", "end"), "browser", ""},
		"transaction property": {text.With("transaction", "7"), "transaction", "7"},
		"padded name":          {text.With(" JMSXUserID", "admin"), "JMSXUserID", ""},
		"name with a colon":    {text.With("content-length:", "1"), "content-length", ""},
		"no body":              {&message.Message{}, "transformation", "jms-byte"},
		"blob":                 {&message.Message{Wire: &message.Wire{Blob: true, BlobURL: "file:/a"}}, "transformation", ""},
		"object":               {&message.Message{Format: message.Object, Encoding: message.OpenWire, Body: []byte("\xac\xed")}, "content-length", "2"},
		"duplicate id":         {text.With("duplicate-id", "1"), "duplicate-id", ""},
		"renamed duplicate id": {text.With("original-duplicate-id", "1").With("duplicate-id", "2"), "original-duplicate-id", "2"},
	} {
		t.Run(name, func(t *testing.T) {
			s, d := &session{version: frame.V10}, &broker.Delivery{Message: payload.Portable(c.m)}
			b := frame.Close(s.appendMessage(nil, &subscription{transformation: "jms-byte"}, d), deliveredBody(d))
			if f, err := frame.NewReader(bytes.NewReader(b)).Read(); err != nil || f.Value(c.header) != c.want {
				t.Errorf("want %s:%s, got %q, %v", c.header, c.want, b, err)
			}
		})
	}
}
