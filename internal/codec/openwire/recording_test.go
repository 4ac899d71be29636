package openwire

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// A recording is the traffic of one connection between ActiveMQ's client and broker.
// testdata/record/Sessions.java describes the file format.
type recording struct {
	name   string
	chunks []chunk
}

type chunk struct {
	side  byte // 0 is from the client, 1 from the broker
	bytes []byte
}

func (r *recording) stream(side byte) []byte {
	var all []byte
	for _, c := range r.chunks {
		if c.side == side {
			all = append(all, c.bytes...)
		}
	}
	return all
}

// recordings returns the connections of all files in testdata.
func recordings(t testing.TB) []*recording {
	t.Helper()
	files, err := filepath.Glob("testdata/session-*.gz")
	if err != nil || len(files) == 0 {
		t.Fatalf("no recordings: %v", err)
	}
	var all []*recording
	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		z, err := gzip.NewReader(f)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		file, err := io.ReadAll(z)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for len(file) > 0 {
			side, n := file[0], binary.BigEndian.Uint32(file[1:])
			if side == 2 {
				all = append(all, &recording{name: strings.TrimSuffix(strings.TrimPrefix(filepath.Base(name), "session-"), ".gz")})
			} else {
				r := all[len(all)-1]
				r.chunks = append(r.chunks, chunk{side, file[5 : 5+n]})
			}
			file = file[5+n:]
		}
	}
	return all
}

// agreed returns the options that the two sides negotiated.
func (r *recording) agreed(t testing.TB) Options {
	t.Helper()
	var offers [2]Options
	for side := range offers {
		d, err := NewReader(bytes.NewReader(r.stream(byte(side)))).Read()
		if err != nil {
			t.Fatalf("%s: %v", r.name, err)
		}
		if offers[side], err = d.(*WireFormatInfo).Options(); err != nil {
			t.Fatalf("%s: %v", r.name, err)
		}
	}
	return Agree(offers[0], offers[1])
}

// TestSessions decodes and re-encodes the recorded traffic between ActiveMQ's client and broker.
// Without a cache, the bytes must be identical.
func TestSessions(t *testing.T) {
	seen := make(map[Type]int)
	for _, rec := range recordings(t) {
		for side := range byte(2) {
			rewrite(t, rec, side, func(d Data) { seen[d.Type()]++ })
		}
	}
	for _, want := range []Type{TypeBrokerInfo, TypeConnectionControl, TypeMessageDispatch, TypeMessagePull, TypeMessageAck, TypeDataArrayResponse,
		TypeIntegerResponse, TypeExceptionResponse, TypeRemoveSubscriptionInfo, TypeProducerAck, TypeConsumerInfo, TypeBrokerSubscriptionInfo} {
		if seen[want] == 0 {
			t.Errorf("no %v was recorded", want)
		}
	}
	t.Log(seen)
}

func rewrite(t *testing.T, rec *recording, side byte, visit func(Data)) {
	o, stream := rec.agreed(t), rec.stream(side)
	src, copies := bytes.NewReader(stream), new(bytes.Buffer)
	r, copied, e := NewReader(src), NewReader(copies), NewEncoder()
	for at := 0; ; {
		d, err := r.Read()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatalf("%s, side %d, byte %d: %v", rec.name, side, at, err)
		}
		visit(d)
		b, err := e.Append(nil, d)
		if err != nil {
			t.Fatalf("%s, %v: %v", rec.name, d.Type(), err)
		}
		end := len(stream) - src.Len() - r.Buffered()
		if want := stream[at:end]; !o.Cache && !bytes.Equal(b, want) && !hidesPassword(d) {
			t.Fatalf("%s, %v:\n got %x\nwant %x", rec.name, d.Type(), b, want)
		}
		copies.Write(b)
		if c, err := copied.Read(); err != nil || !reflect.DeepEqual(c, d) {
			t.Fatalf("%s: %+v became %+v, %v", rec.name, d, c, err)
		}
		if at == 0 {
			r.Use(o)
			e.Use(o)
			copied.Use(o)
		}
		at = end
	}
}

// hidesPassword reports whether d is an advisory with an empty password, which this package writes
// as null.
func hidesPassword(d Data) bool {
	m, ok := d.(*MessageDispatch)
	if !ok || m.Message == nil {
		return false
	}
	_, ok = m.Message.DataStructure.(*ConnectionInfo)
	return ok
}
