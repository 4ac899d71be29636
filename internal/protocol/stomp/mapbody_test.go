package stomp

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"math"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

func mapMessage(t testing.TB, entries ...wire.Property) *message.Message {
	t.Helper()
	body, err := wire.AppendMap(nil, entries)
	if err != nil {
		t.Fatal(err)
	}
	return &message.Message{Format: message.Map, Encoding: message.OpenWire, Body: body}
}

// Map messages have the same layouts as in ActiveMQ 5.15.16, except that a string of digits stays a
// JSON string.
func TestMapTransformations(t *testing.T) {
	one := wire.Property{Name: "one", Value: int32(1)}
	several := mapMessage(t, wire.Property{Name: "n"}, wire.Property{Name: "s", Value: "007"},
		wire.Property{Name: "L", Value: []any{int32(1), "a", int32(2)}}, wire.Property{Name: "z", Value: []byte{1, 2}},
		wire.Property{Name: "d", Value: math.NaN()})
	statistics := mapMessage(t, wire.Property{Name: "a<", Value: 2.0})
	statistics.Type = "Advisory"
	for _, c := range []struct {
		m                    *message.Message
		asked, header, wants string
	}{
		{mapMessage(t), "jms-map-xml", "jms-map-xml", "<map/>"},
		{mapMessage(t), "jms-json", "jms-map-json", `{"map":""}`},
		{mapMessage(t, one), "jms-map-json", "jms-map-json", `{"map":{"entry":{"string":"one","int":1}}}`},
		{mapMessage(t, one), "", "jms-map-json", `{"map":{"entry":{"string":"one","int":1}}}`},
		{several, "jms-map-json", "jms-map-json", `{"map":{"entry":[{"string":"n","null":""},{"string":["s","007"]},` +
			`{"string":"L","list":{"int":[1,2],"string":"a"}},{"string":"z","byte-array":"AQI="},{"string":"d","double":"NaN"}]}}`},
		{statistics, "", "jms-map-xml", "<map>\n  <entry>\n    <string>a&lt;</string>\n    <double>2.0</double>\n  </entry>\n</map>"},
	} {
		got := structureAsText(c.m, c.asked)
		if header, _ := got.Property("transformation"); string(got.Body) != c.wants || header != c.header {
			t.Errorf("transformation %q: got %v\n%s\nwant %s\n%s", c.asked, header, got.Body, c.header, c.wants)
		}
		if c.m.Format != message.Map {
			t.Error("the shared message was changed")
		}
	}
}

func FuzzTransformMap(f *testing.F) {
	f.Add(mapMessage(f, wire.Property{Name: "a\x01", Value: []any{"\xff<", 1.5, wire.Char(0xD800)}}).Body)
	f.Fuzz(func(t *testing.T, body []byte) {
		m := &message.Message{Format: message.Map, Encoding: message.OpenWire, Body: body}
		if got := structureAsText(m, "jms-json"); got.Format == message.Text && !json.Valid(got.Body) {
			t.Errorf("invalid JSON: %s", got.Body)
		}
		if got := structureAsText(m, "jms-xml"); got.Format == message.Text {
			if err := xml.Unmarshal(got.Body, new(struct{})); err != nil {
				t.Errorf("invalid XML: %v: %s", err, got.Body)
			}
		}
	})
}

func TestMapWithTooManyValuesArrivesAsBytes(t *testing.T) {
	m := mapMessage(t, make([]wire.Property, wire.Default().Objects+1)...)
	if got := deliveredBody(&broker.Delivery{Message: jsonForm.Apply(m)}); !bytes.Equal(got, m.Body) {
		t.Errorf("got %d of %d bytes", len(got), len(m.Body))
	}
}

func TestStreamKeepsTheOrderOfItsValues(t *testing.T) {
	body, err := wire.AppendStream(nil, []any{int32(1), "a", int32(2)})
	if err != nil {
		t.Fatal(err)
	}
	got := plainForm.Apply(&message.Message{Format: message.Stream, Encoding: message.OpenWire, Body: body})
	if want := `{"stream":{"item":[{"int":1},{"string":"a"},{"int":2}]}}`; string(got.Body) != want {
		t.Errorf("got %s, want %s", got.Body, want)
	}
}
