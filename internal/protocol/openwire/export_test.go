package openwire

import (
	"bytes"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/codec/amqp"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
	"github.com/quorate/quorate/internal/storage/store"
)

func TestExportKeepsTheBody(t *testing.T) {
	small, big := []byte("1"), bytes.Repeat([]byte("😀"), duplex.BigBody)
	for name, c := range map[string]struct {
		stored message.Message
		want   []byte
	}{
		"an authenticated sender": {message.Message{Format: message.Bytes, Body: small, Wire: &message.Wire{Sender: "digest"}}, small},
		"big bytes":               {message.Message{Format: message.Bytes, Body: big}, big},
		"a big text":              {message.Message{Format: message.Text, Body: big}, wire.AppendText(nil, big)},
		"an unconverted AMQP text": {message.Message{Format: message.Bytes, Body: []byte("\x00\x53\x77\xa1\x011"),
			Native: &message.Native{Form: message.Around}, Properties: []message.Property{{Name: jms.PropEncoding}}}, wire.AppendText(nil, small)},
	} {
		if got := Export(&c.stored, message.Destination{Kind: message.Queue, Name: "q"}).Content; !bytes.Equal(got, c.want) {
			t.Errorf("%s: the content differs: %d bytes, want %d", name, len(got), len(c.want))
		}
	}
}

func TestExportKeepsOversizedPropertiesInTheBody(t *testing.T) {
	sections := amqp.AppendMessage(nil, &amqp.Message{Body: amqp.Value{Value: "1"},
		ApplicationProperties: amqp.Map{{Key: "p", Value: strings.Repeat("p", store.MaxHeader)}}})
	got := Export(&message.Message{Format: message.Bytes, Body: sections, Native: &message.Native{Form: message.Around},
		Properties: []message.Property{{Name: jms.PropEncoding}, {Name: jms.PropNative, Value: true}}}, message.Destination{Kind: message.Queue, Name: "q"})
	if len(got.Properties) > store.MaxHeader || !bytes.Contains(got.Properties, []byte(jms.PropNative)) || !bytes.Equal(got.Content, sections) {
		t.Errorf("%d bytes of properties and %d of content, want the %d bytes of the sections as a native body", len(got.Properties), len(got.Content), len(sections))
	}
}
