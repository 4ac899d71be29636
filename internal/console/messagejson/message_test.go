package messagejson

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/seed"
)

var now = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func lineOf(t testing.TB, m *message.Message) string {
	t.Helper()
	var b strings.Builder
	if err := new(Of(m)).Write(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func decode(line, user string) (*message.Message, error) {
	var n NewMessage
	if err := Unmarshal(strings.NewReader(line), &n); err != nil {
		return nil, err
	}
	return n.Decode(now, user)
}

// edited exports m, replaces texts in the line, and decodes it.
func edited(t *testing.T, m *message.Message, oldAndNew ...string) *message.Message {
	t.Helper()
	line := lineOf(t, m)
	for i := 0; i < len(oldAndNew); i += 2 {
		if !strings.Contains(line, oldAndNew[i]) {
			t.Fatalf("%.2000s lacks %s", line, oldAndNew[i])
		}
		line = strings.Replace(line, oldAndNew[i], oldAndNew[i+1], 1)
	}
	got, err := decode(line, "")
	if err != nil {
		t.Fatalf("%.2000s: %v", line, err)
	}
	return got
}

// stored returns all that a consumer can tell about a message, with an inflated body.
func stored(m *message.Message) string {
	plain, _ := uncompressed(m)
	c, compressed := *plain, m.Wire != nil && m.Wire.Compressed
	c.InTime, c.Destination = 0, message.Destination{}
	if c.Wire != nil {
		c.Wire = new(*c.Wire)
		c.Wire.InflateLimit = 0
	}
	return fmt.Sprintf("%q %q %v", c.AppendHeader(nil), c.Body, compressed)
}

func TestUsualMessageLooksPlain(t *testing.T) {
	m := &message.Message{ID: "ID:a", Destination: message.Destination{Kind: message.Queue, Name: "q"}, Timestamp: now.UnixMilli(), Priority: 4, Persistent: true,
		Properties: []message.Property{{Name: "region", Value: int32(1)}, {Name: "city", Value: "Köln"}}, Format: message.Text, Body: []byte("<a>")}
	want := `{"id":"ID:a","destination":"queue://q","sent":"` + now.Local().Format(time.RFC3339) + `","priority":4,"persistent":true,"redelivered":false,"failures":0,` +
		`"properties":{"region":1,"city":"Köln"},"size":3,"body":{"kind":"text","text":"<a>"}}`
	if got := lineOf(t, m); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestValues(t *testing.T) {
	for _, c := range []struct {
		value any
		json  string
	}{
		{nil, `null`}, {true, `true`}, {"01234", `"01234"`}, {"caf\xe9", `{"rawString":"Y2Fm6Q=="}`}, {[]byte{1}, `{"bytes":"AQ=="}`},
		{int8(-1), `{"byte":-1}`}, {int16(1), `{"short":1}`}, {int32(1), `1`}, {int64(1), `{"long":1}`}, {int64(1 << 31), `2147483648`},
		{int64(1 << 53), `{"long":"9007199254740992"}`}, {float32(1.1), `{"float":1.1}`}, {2.0, `{"double":2}`}, {2.5, `2.5`}, {1e-9, `1e-9`},
		{math.Float64frombits(doubleNaN), `{"double":"NaN"}`}, {math.Float32frombits(0xff800001), `{"float":"NaN:ff800001"}`},
		{math.Inf(-1), `{"double":"-Infinity"}`}, {math.Copysign(0, -1), `{"double":"-0"}`},
		{message.Char('é'), `{"char":"é"}`}, {message.Char(0xd800), `{"char":55296}`},
		{[]any{int32(1), []any{}}, `[1,[]]`},
		{[]message.Property{{Name: "a", Value: "x"}, {Name: "a", Value: "y"}, {Name: "a#2", Value: nil}}, `{"map":{"a":"x","a#2#":{"name":"a","value":"y"},"a#2":null}}`},
	} {
		m := &message.Message{Format: message.Text, Properties: []message.Property{{Name: "p", Value: c.value}}}
		if got := edited(t, m, `{"p":`+c.json+`}`, `{"p": `+c.json+`}`); stored(got) != stored(m) {
			t.Errorf("%s: got %#v", c.json, got.Properties)
		}
	}
}

// generator makes messages as the OpenWire, STOMP and MQTT handlers store them.
type generator struct{ *rand.Rand }

func pick[T any](g generator, all ...T) T { return all[g.IntN(len(all))] }

func (g generator) text() string {
	var b strings.Builder
	for range pick(g, 0, 1, 1, 2, 5) {
		b.WriteString(pick(g, "a", "b", "#1", `"`, "\n", "\x00", "ü", "😀", "\uFFFD", "\xe9", "\xc0\x80", "\xed\xa0\xbd", "name", "value", "map"))
	}
	return b.String()
}

func (g generator) value(depth int) any {
	bits := g.Uint64() >> pick(g, 0, 0, 11, 33, 60)
	switch n := g.IntN(10); {
	case n == 0 && depth > 0:
		return g.properties(depth - 1)
	case n == 1 && depth > 0:
		return []any{g.value(depth - 1), g.value(depth - 1)}
	}
	return pick[any](g, nil, bits&1 == 0, int8(bits), int16(bits), int32(bits), int64(bits), message.Char(bits), g.text(), []byte(g.text()),
		math.Float32frombits(uint32(bits)), math.Float64frombits(bits), float64(int64(bits)), math.Float64frombits(bits|0x7ff<<52), float32(math.Inf(1)))
}

func (g generator) properties(depth int) []message.Property {
	all := []message.Property{}
	for range g.IntN(5) {
		all = append(all, message.Property{Name: pick(g, g.text(), g.text(), "JMSType", "timeToLive"), Value: g.value(depth)})
	}
	return all
}

// content returns the body of an OpenWire message, which may be malformed.
func (g generator) content(f message.Format) []byte {
	switch n := g.IntN(6); {
	case n == 0:
		return nil
	case n == 1:
		return []byte("\x00\x00" + g.text())
	case f == message.Text:
		return pick(g, wire.AppendText, wire.AppendRawText)(nil, []byte(strings.Repeat(g.text(), pick(g, 1, 1, 1, bodyPart/2))))
	case f == message.Map:
		encoded := must(wire.AppendMap(nil, jms.ToOpenWire(g.properties(2)).([]wire.Property)))
		return bytes.ReplaceAll(encoded, []byte("ü"), []byte(pick(g, "ü", "\xfc\xfc")))
	case f == message.Stream:
		return must(wire.AppendStream(nil, jms.ToOpenWire([]any{g.value(0), g.value(0)}).([]any)))
	}
	return []byte(strings.Repeat(g.text(), pick(g, 1, 1, 1, bodyPart/2)))
}

func (g generator) message() *message.Message {
	m := &message.Message{
		ID: "ID:" + g.text(), CorrelationID: g.text(), Type: g.text(), GroupID: g.text(), GroupSeq: pick(g, 0, -1, g.Int32()), Blank: message.Blank(g.IntN(8)),
		Timestamp: pick(g, 0, -1, 1, now.UnixMilli(), math.MaxInt64), Expiration: pick(g, 0, now.UnixMilli()+1, math.MaxInt64),
		Priority: uint8(g.IntN(10)), Persistent: g.IntN(2) == 0, Format: message.Format(g.IntN(len(kinds))), Properties: g.properties(2),
		ReplyTo: pick(g, message.Destination{}, message.Destination{Kind: message.TempTopic, Name: "r" + g.text()}),
	}
	var w message.Wire
	switch content := g.content(m.Format); {
	case m.Format == message.Text && g.IntN(3) == 0: // from STOMP
		m.Body = []byte(g.text())
	case len(content) > 0 && g.IntN(3) == 0:
		m.Body, m.Encoding, w.Compressed, w.InflateLimit = content, message.OpenWire, true, 1<<20
		if g.IntN(4) > 0 { // otherwise the body cannot be inflated
			m.Body = must(payload.Deflate(m, false))
		}
	default:
		w.RawText = payload.SetContent(m, content)
	}
	if m.Format == message.Plain && g.IntN(2) == 0 {
		w.Blob, w.BlobURL, w.MimeType = true, "http://blobs/1", "text/plain"
	}
	if w != (message.Wire{}) {
		m.Wire = &w
	}
	return m
}

func TestRandomMessagesSurvive(t *testing.T) {
	seed.Each(t, 1, func(t *testing.T, n uint64) {
		g := generator{rand.New(rand.NewPCG(n, 0))}
		for range 2000 {
			m := g.message()
			got := edited(t, m)
			if got.Wire != nil && got.Wire.Compressed {
				got.Wire.InflateLimit = 1 << 20 // the broker sets it
			}
			if stored(got) != stored(m) {
				t.Fatalf("%.2000s\ngot  %.2000s\nwant %.2000s", lineOf(t, m), stored(got), stored(m))
			}
		}
	})
}

func TestEditBeatsExactCopy(t *testing.T) {
	latin := &message.Message{Format: message.Text, Body: []byte("caf\xe9"), CorrelationID: "n\xe9", Expiration: math.MaxInt64, Wire: &message.Wire{RawText: true}}
	got := edited(t, latin, "caf\uFFFD", "tea", "n\uFFFD", "new", `"expires":"9999`, `"expires":"2999`)
	if string(got.Body) != "tea" || got.Wire != nil || got.CorrelationID != "new" || got.Expiration > lastTime {
		t.Errorf("got %+v", got)
	}

	oddMap := &message.Message{Format: message.Map, Encoding: message.OpenWire, Body: []byte("\x00\x00\x00\x01\x00\x01a\x01\x02")} // true as 2
	if got := edited(t, oddMap, `"a":true`, `"a":false`); string(got.Body) != "\x00\x00\x00\x01\x00\x01a\x01\x00" {
		t.Errorf("got %q", got.Body)
	}

	compressed := &message.Message{Format: message.Text, Body: []byte("old")}
	compressed.Body, compressed.Encoding, compressed.Wire = must(payload.Deflate(compressed, false)), message.OpenWire, &message.Wire{Compressed: true, InflateLimit: 99}
	got = edited(t, compressed, `"old"`, `"new"`)
	if got.Wire.InflateLimit = 99; !got.Wire.Compressed || string(payload.Portable(got).Body) != "new" {
		t.Errorf("got %+v", got)
	}
}

func TestFieldsThatTheBrokerAssignsAreIgnored(t *testing.T) {
	m := must(decode(`{"place":"0-1-0","destination":"queue://a","user":"root","redelivered":true,"failures":3,"size":9,"body":{"map":{}},"properties":{"JMSActiveMQBrokerPath":"[a]"}}`, ""))
	if m.UserID != "" || !m.Destination.IsZero() || len(m.Properties) > 0 || m.Format != message.Map || !m.Persistent || m.Priority != 4 || m.Timestamp != now.UnixMilli() {
		t.Errorf("got %+v", m)
	}
}

func TestTimeToLiveReplacesTheExpiry(t *testing.T) {
	const old = `{"sent":"2020-01-01T00:00:00Z","expires":"2020-01-02T00:00:00Z","timeToLiveMillis":%d}`
	for ttl, want := range map[int]int64{0: 0, 5: now.UnixMilli() + 5} {
		if m := must(decode(fmt.Sprintf(old, ttl), "")); m.Expiration != want {
			t.Errorf("%d: the message expires at %d", ttl, m.Expiration)
		}
	}
}

func TestPreviewCutsOnlyLongBodies(t *testing.T) {
	for body, want := range map[string]Body{
		"ab":          {Kind: "text", Text: "ab"},
		"aü!":         {Kind: "text", Text: "a", Cut: true},
		"a\xe9\xe9cd": {Kind: "text", Text: "a", Base64: []byte("a\xe9"), Cut: true},
	} {
		if got := Preview(&message.Message{Format: message.Text, Body: []byte(body)}, 2).Body; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%q: got %+v", body, got)
		}
	}
}

// The API accepts one and a half times the largest message, and a limited number of values.
func TestLargeBodiesFitIntoARequest(t *testing.T) {
	values := must(wire.AppendStream(nil, make([]any, 2*manyValues)))
	for _, m := range []*message.Message{
		{Format: message.Bytes, Body: make([]byte, longText+1)},
		{Format: message.Text, Body: bytes.Repeat([]byte("\xe9"), longText+1)},
		{Format: message.Stream, Encoding: message.OpenWire, Body: values},
	} {
		if line := lineOf(t, m); len(line) > len(m.Body)*3/2 || stored(edited(t, m)) != stored(m) {
			t.Errorf("%d bytes become %d: %.300s", len(m.Body), len(line), line)
		}
	}
}

var refusals = map[string]string{
	`{"txt":"a"}`:                                       `unknown field "txt"`,
	`{"body":"a"}`:                                      `the field "body" must be an object such as`,
	`{"sent":"yesterday"}`:                              `the field "sent" must be a time such as`,
	`{"priority":4.0}`:                                  `must be a whole number`,
	`{"priority":10}`:                                   `from 0 to 9`,
	`{"text":"a","text":"b"}`:                           `the field "text" is repeated`,
	"{\"text\":\"caf\xe9\"}":                            `save the file as UTF-8`,
	`{"text":"a","body":{}}`:                            `only one of the fields`,
	`{"base64":"!"}`:                                    `the field "base64"`,
	`{"body":{"kind":"map","text":"a"}}`:                `set "kind" to "text"`,
	`{"body":{"kind":"xml"}}`:                           `expected one of none, text`,
	`{"body":{"text":"a","cut":true}}`:                  `incomplete`,
	`{"body":{"text":"a\ufffd","base64":"Yuk="}}`:       `"text" and "base64" differ`,
	`{"expires":"2020-01-01T00:00:00Z"}`:                `has expired`,
	`{"properties":{"a":{"short":32768}}}`:              `"properties.a": 32768 is outside the range of the type short`,
	`{"properties":{"a":{"int":1.5}}}`:                  `needs a whole number`,
	`{"properties":{"a":9223372036854775808}}`:          `outside the range of the type long`,
	`{"properties":{"a":{"float":1e39}}}`:               `range of the type float`,
	`{"properties":{"a":{"b":1}}}`:                      `must name one type`,
	`{"properties":{"a":{"int":1,"long":1}}}`:           `must name one type`,
	`{"properties":[1]}`:                                `expected an object`,
	`{"exact":{"properties":"AQ=="}}`:                   `invalid properties`,
	`{"exact":{"amqp":{"sections":"AQ=="}}}`:            `invalid AMQP sections`,
	`{"properties":{"a":` + strings.Repeat("[", 40):     `nested more than 16 levels`,
	`{"properties":{"a":{"name":1,"value":"unnamed"}}}`: `a name must be a string`,
}

func TestRefusals(t *testing.T) {
	for line, want := range refusals {
		if _, err := decode(line, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", line, err, want)
		}
	}
}

// FuzzDecode checks that the store can hold every accepted message, and that its form is accepted too.
func FuzzDecode(f *testing.F) {
	g := generator{rand.New(rand.NewPCG(1, 0))}
	for range 30 {
		if line := lineOf(f, g.message()); len(line) < 2000 {
			f.Add(line)
		}
	}
	for line := range refusals {
		f.Add(line)
	}
	for _, sections := range amqpSamples() {
		if len(sections) < 2000 {
			f.Add(lineOf(f, accept(sections)))
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		record, err := NewReader(strings.NewReader(text), 1<<20).Next()
		if err != nil {
			return
		}
		m, err := decode(string(record.JSON), "ann")
		if err != nil {
			return
		}
		m.Destination = message.Destination{Kind: message.Queue, Name: "q"}
		if _, err := message.DecodeHeader(m.AppendHeader(nil)); err != nil {
			t.Fatal(err)
		}
		deliver(m)
		if _, err := decode(lineOf(t, m), "ann"); err != nil {
			t.Fatalf("%s: %v", lineOf(t, m), err)
		}
	})
}
