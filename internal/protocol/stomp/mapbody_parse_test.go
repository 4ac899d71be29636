package stomp

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/codec/xstream"
	"github.com/quorate/quorate/internal/testkit/solo"
)

const sentMap = `{"map":{"entry":[{"string":["a","b"]},{"string":"n","int":5},{"string":"l","list":{"double":[1.5,2.5]}}]}}`

// A subscriber without a transformation receives the text of a map, whether or not it was converted.
func TestSentMapKeepsItsText(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		c := newTestServer(t, master.Limits{}, nil).login()
		c.send("SUBSCRIBE\nid:s\ndestination:/queue/q\n\n^@")
		large := strings.Replace(sentMap, `"b"`, `"`+strings.Repeat("b", 5000)+`"`, 1)
		for text, valid := range map[string]bool{sentMap: true, large: true, `{"a":1}`: false, `{"map":{"entry":{"int":1}}}`: false, strings.Repeat("[", 99): false} {
			c.send("SEND\ndestination:/queue/q\ntransformation:jms-map-json\n\n" + text + "^@")
			if f := c.want(frame.Message); string(f.Body) != text || valid != (f.Value("transformation-error") == "") {
				t.Errorf("sent %s, got %s", text, print(f))
			}
		}
	})
}

func FuzzParseMap(f *testing.F) {
	f.Add([]byte(sentMap), true)
	f.Add([]byte("<map><entry><string>a</string><byte-array>AA==</byte-array></entry></map>"), false)
	f.Fuzz(func(t *testing.T, text []byte, isJSON bool) {
		body, err := xstream.ParseMap(text, isJSON)
		if err != nil {
			return
		}
		entries, err := wire.DecodeMap(body)
		if err == nil {
			_, err = xstream.ParseMap(xstream.Of(entries).XML(), false)
		}
		if err != nil {
			t.Errorf("the map of %q cannot be sent again: %v", text, err)
		}
	})
}

func TestMapThatWouldLoseContentIsNotConverted(t *testing.T) {
	for _, text := range []string{
		`{"map":"content"}`,
		`{"map":{"entry":{"string":["order",{"id":7}]}}}`,
		`{"map":{"entry":{"string":"a","list":"content"}}}`,
		`{"map":{"entry":{"string":"a","null":"content"}}}`,
		`<map><entry>content<string>a</string><null/></entry></map>`,
		`<map><entry><string>a</string><string><order>7</order></string></entry></map>`,
		`<map><entry><string>a</string><byte-array>AQ==</byte-array></entry>` +
			`<entry><string>b</string><byte-array reference="../../entry/byte-array"/></entry></map>`,
	} {
		if body, err := xstream.ParseMap([]byte(text), text[0] == '{'); err == nil {
			t.Errorf("%s became %q", text, body)
		}
	}
}
