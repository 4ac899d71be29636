package mqtt

import (
	"bytes"
	"testing"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
)

func TestMapWithTooManyValuesArrivesAsBytes(t *testing.T) {
	body, _ := wire.AppendMap(nil, make([]wire.Property, wire.Default().Objects+1))
	got := form.Apply(&message.Message{Format: message.Map, Encoding: message.OpenWire, Body: body})
	if _, marked := got.Property(payload.PropError); !marked || !bytes.Equal(got.Body, body) {
		t.Errorf("got %d of %d bytes, with the properties %v", len(got.Body), len(body), got.Properties)
	}
}
