package mqtt

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"testing"
)

// packets returns one packet of each type, with all the fields that the version supports.
func packets(v Version) []Packet {
	var props, will, ack *Properties
	user := []UserProperty{{"a", "1"}, {"a", "2"}}
	if v == V5 {
		props = (&Properties{PayloadFormat: 1, MessageExpiry: 60, TopicAlias: 7, ResponseTopic: "answers", CorrelationData: []byte{0, 1}, User: user, SubscriptionIDs: []uint32{1, 300}, ContentType: "text/plain"}).
			Set(PayloadFormat, MessageExpiry, TopicAlias, ResponseTopic, CorrelationData, User, SubscriptionID, ContentType)
		will = (&Properties{WillDelay: 5}).Set(WillDelay)
		ack = (&Properties{Reason: "why"}).Set(ReasonString)
	}
	all := []Packet{
		&Connect{Version: v, ClientID: "c", Clean: true, KeepAlive: 60, User: "u", HasUser: true, Password: []byte("p"), HasPass: true,
			Will: &Publish{Topic: "w", QoS: 1, Retain: true, Payload: []byte("gone"), Properties: will}},
		&Connack{Code: 2},
		&Publish{Topic: "a/b", QoS: 2, ID: 513, Dup: true, Retain: true, Payload: bytes.Repeat([]byte("x"), 300), Properties: props},
		&Publish{Topic: "a/b", Payload: []byte{}},
		&Ack{Kind: TypePuback, ID: 1}, &Ack{Kind: TypePubrec, ID: 2, Properties: ack}, &Ack{Kind: TypePubrel, ID: 3}, &Ack{Kind: TypePubcomp, ID: 65535},
		&Subscribe{ID: 4, Filters: []Filter{{Topic: "a/+", QoS: 1}, {Topic: "#"}}},
		&Suback{Kind: TypeSuback, ID: 4, Codes: []Code{1, SubscribeFailed}},
		&Unsubscribe{ID: 5, Filters: []string{"a/+"}},
		&Suback{Kind: TypeUnsuback, ID: 5}, &Ping{TypePingreq}, &Ping{TypePingresp},
		&Disconnect{Kind: TypeDisconnect, Properties: ack},
	}
	if v == V5 {
		all = append(all, &Disconnect{Kind: TypeAuth, Code: 0x18}, &Ack{Kind: TypePuback, ID: 9, Code: QuotaExceeded})
	}
	return all
}

func TestRoundTrip(t *testing.T) {
	for _, v := range []Version{V31, V311, V5} {
		var b []byte
		for _, p := range packets(v) {
			b = p.Append(b, v)
		}
		r := NewReader(bytes.NewReader(b), 1000)
		r.SetVersion(v)
		for _, want := range packets(v) {
			got, err := r.Read()
			if err != nil {
				t.Fatalf("%s, %s: %v", v, want.Type(), err)
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%s:\n got %+v\nwant %+v", v, got, want)
			}
		}
		if _, err := r.Read(); err != io.EOF {
			t.Errorf("after the last packet: %v", err)
		}
	}
}

// TestRefused checks invalid packets. None of them may block the reader or make it allocate the
// announced size.
func TestRefused(t *testing.T) {
	for name, c := range map[string]struct {
		bytes string
		v     Version
		want  error
	}{
		"a length of five bytes":        {"\x30\xff\xff\xff\xff\x01", V311, ErrMalformed},
		"a length above the limit":      {"\x30\xff\xff\xff\x7f", V311, ErrTooLarge},
		"type 0":                        {"\x00\x00", V311, ErrMalformed},
		"QoS 3":                         {"\x36\x05\x00\x01a\x00\x01", V311, ErrMalformed},
		"identifier 0":                  {"\x32\x05\x00\x01a\x00\x00", V311, ErrMalformed},
		"a topic longer than its frame": {"\x30\x03\x00\x09a", V311, ErrMalformed},
		"a null character in a topic":   {"\x30\x03\x00\x01\x00", V311, ErrMalformed},
		"invalid UTF-8 in a topic":      {"\x30\x04\x00\x01\xff\x00", V5, ErrMalformed},
		"no filter":                     {"\x82\x02\x00\x01", V311, ErrMalformed},
		"flags of SUBSCRIBE":            {"\x80\x06\x00\x01\x00\x01a\x00", V311, ErrMalformed},
		"bytes left over":               {"\xc0\x01\x00", V311, ErrMalformed},
		"a property twice":              {"\x30\x0a\x00\x01a\x06\x23\x00\x01\x23\x00\x01", V5, ErrMalformed},
		"a property of another packet":  {"\x30\x07\x00\x01a\x03\x21\x00\x01", V5, ErrMalformed},
		"an unknown version":            {"\x10\x0c\x00\x04MQTT\x06\x02\x00\x00\x00\x00", V311, ErrVersion},
		"another protocol":              {"\x10\x0c\x00\x04HTTP\x04\x02\x00\x00\x00\x00", V311, ErrMalformed},
		"AUTH before MQTT 5":            {"\xf0\x00", V311, ErrMalformed},
		"a truncated packet":            {"\x30\x05\x00", V311, io.ErrUnexpectedEOF},
	} {
		r := NewReader(bytes.NewReader([]byte(c.bytes)), 1<<20)
		r.SetVersion(c.v)
		if p, err := r.Read(); !errors.Is(err, c.want) {
			t.Errorf("%s: %+v, %v", name, p, err)
		}
	}
}

// TestTopicOfOldClients checks that invalid UTF-8 in a topic is replaced for clients of versions
// before MQTT 5, as in ActiveMQ.
func TestTopicOfOldClients(t *testing.T) {
	p, err := NewReader(bytes.NewReader([]byte("\x30\x05\x00\x03a\xffb")), 100).Read()
	if err != nil || p.(*Publish).Topic != "a\uFFFDb" {
		t.Errorf("%+v, %v", p, err)
	}
}

// TestManyPackets reads packets of many sizes in chunks, and checks that later reads do not
// overwrite earlier packets.
func TestManyPackets(t *testing.T) {
	var b []byte
	sizes := []int{0, 1, 100, 511, 512, 513, 5000, 20000, 70000, 200000}
	for i := range 300 {
		b = (&Publish{Topic: "t", Payload: bytes.Repeat([]byte{byte(i)}, sizes[i%len(sizes)])}).Append(b, V311)
	}
	r := NewReader(chunkedReader{bytes.NewReader(b)}, 1<<20)
	var all []*Publish
	for range 300 {
		p, err := r.Read()
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p.(*Publish))
	}
	for i, p := range all {
		if !bytes.Equal(p.Payload, bytes.Repeat([]byte{byte(i)}, sizes[i%len(sizes)])) {
			t.Fatalf("packet %d (%d bytes) differs from the packet that was sent", i, len(p.Payload))
		}
	}
}

// chunkedReader returns at most 3,000 bytes at a time.
type chunkedReader struct{ io.Reader }

func (r chunkedReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), 3000)]) }

// FuzzRead checks that every decoded packet survives a round trip.
func FuzzRead(f *testing.F) {
	for _, v := range []Version{V31, V311, V5} {
		for _, p := range packets(v) {
			f.Add(byte(v), p.Append(nil, v))
		}
	}
	f.Fuzz(func(t *testing.T, version byte, b []byte) {
		v := Version(3 + version%3)
		r := NewReader(bytes.NewReader(b), 1<<16)
		r.SetVersion(v)
		for {
			p, err := r.Read()
			if err != nil {
				return
			}
			v = r.version
			first := p.Append(nil, v)
			r2 := NewReader(bytes.NewReader(first), maxRemainingLength)
			r2.SetVersion(v)
			again, err := r2.Read()
			if err != nil {
				t.Fatalf("%+v cannot be read again: %v", p, err)
			}
			if second := again.Append(nil, v); !bytes.Equal(first, second) {
				t.Fatalf("%x became %x", first, second)
			}
		}
	})
}
