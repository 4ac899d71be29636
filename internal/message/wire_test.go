package message

import (
	"math"
	"reflect"
	"testing"
)

func TestExtensionSurvivesTheHeader(t *testing.T) {
	forged := Property{Value: []any{"id", int8(Lost), []byte{}, []byte{extensionMark, extRawText}, int64(0), int32(0)}}
	for name, m := range map[string]Message{
		"compressed":  {Wire: &Wire{Compressed: true, InflateLimit: 7}},
		"text":        {Wire: &Wire{RawText: true, Verbatim: "\xfc"}, Identity: "copy"},
		"blob":        {Wire: &Wire{Blob: true, BlobURL: "u", MimeType: "m", DeletedByBroker: true}},
		"transaction": {Wire: &Wire{Transaction: Transaction{XA: true, Number: -1, Owner: "g", Branch: "b"}}},
		"forwarded":   {Wire: &Wire{Sender: "s", Resent: true}},
		"in time":     {Timestamp: 1, InTime: 1002},
		"forged":      {Properties: []Property{forged}},
	} {
		m.ID, m.Destination = "id", Destination{Queue, "q"}
		header := m.AppendHeader(nil)
		if got, err := DecodeHeader(header); err != nil || !reflect.DeepEqual(*got, m) {
			t.Errorf("%s: decoded %+v, %v; want %+v", name, got, err, m)
		}
		d := decoder{B: header[1:]}
		if essential := d.Uvarint() >= hasProperties<<1; essential != (name == "compressed" || name == "blob") {
			t.Errorf("%s: marked as essential: %v", name, essential)
		}
	}
}

func TestInTimeNearTheTimestampIsNotStored(t *testing.T) {
	m := Message{Destination: Destination{Queue, "q"}, Timestamp: 5000}
	plain := len(m.AppendHeader(nil))
	m.InTime = 6000
	header := m.AppendHeader(nil)
	if got, err := DecodeHeader(header); err != nil || len(header) != plain || got.ReceivedAt() != 5000 {
		t.Errorf("a header of %d bytes, want %d: %+v, %v", len(header), plain, got, err)
	}
}

func TestResentSurvivesBesideAMQPSections(t *testing.T) {
	for _, form := range []Form{Around, Whole, Parted} {
		for _, identity := range []string{"", "copy"} {
			m := Message{ID: "id", Identity: identity, Destination: Destination{Queue, "q"}, Wire: &Wire{Resent: true},
				Native: &Native{ID: "id", Form: form, Before: []byte{0}, After: []byte{0}, Properties: 3}}
			if got, err := DecodeHeader(m.AppendHeader(nil)); err != nil || !reflect.DeepEqual(*got, m) {
				t.Errorf("form %d: decoded %+v, %v; want %+v", form, got, err, m)
			}
		}
	}
}

func TestHugeInflateLimitIsReadable(t *testing.T) {
	m := Message{Destination: Destination{Queue, "q"}, Wire: &Wire{Compressed: true, InflateLimit: math.MaxInt}}
	if _, err := DecodeHeader(m.AppendHeader(nil)); err != nil {
		t.Error(err)
	}
}
