package openwire

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"testing"
)

// fuzzOptions derives options from a byte, so that a fuzzer reaches all versions and encodings.
func fuzzOptions(b uint8) Options {
	return Options{Version: int32(b%Newest) + 1, Tight: b&0x10 != 0, Cache: b&0x20 != 0, StackTrace: b&0x40 != 0, SizePrefixDisabled: b&0x80 != 0}
}

// FuzzRead decodes arbitrary input, and checks that each command survives a round trip.
func FuzzRead(f *testing.F) {
	for _, rec := range recordings(f) {
		for side := range byte(2) {
			f.Add(rec.stream(side), uint8(11))
		}
	}
	for b := 0; b < 256; b += 7 {
		e := NewEncoder()
		e.Use(fuzzOptions(uint8(b)))
		var stream []byte
		for t := range kinds {
			if kinds[t].empty != nil {
				stream, _ = e.Append(stream, sample(Type(t), b%rounds)) // some types do not exist in old versions
			}
		}
		f.Add(stream, uint8(b))
	}
	f.Fuzz(func(t *testing.T, stream []byte, b uint8) {
		o := fuzzOptions(b)
		r, e, copies := NewReader(bytes.NewReader(stream)), NewEncoder(), new(bytes.Buffer)
		copied := NewReader(copies)
		r.SetLimits(Limits{Frame: 1 << 10, Objects: 1 << 10, Excess: true})
		r.Use(o)
		e.Use(o)
		copied.Use(o)
		for {
			d, err := r.Read()
			if err != nil {
				return
			}
			if m, ok := d.(*Message); ok {
				m.Excess = 0 // Excess is not encoded
			}
			b, err := e.Append(nil, d)
			if errors.Is(err, ErrTooBig) {
				continue // the tight encoding can read longer strings than it can write
			}
			if err != nil {
				t.Fatalf("%+v cannot be written: %v", d, err)
			}
			copies.Write(b)
			again, err := copied.Read()
			if err != nil || !reflect.DeepEqual(d, again) {
				t.Fatalf("%+v became %+v, %v", d, again, err)
			}
			copied.Reuse(again)
		}
	})
}

// FuzzBody decodes arbitrary input as each body type, and checks that the result survives a round
// trip.
func FuzzBody(f *testing.F) {
	for _, rec := range recordings(f) {
		r := NewReader(bytes.NewReader(rec.stream(0)))
		for d, err := r.Read(); err == nil; d, err = r.Read() {
			switch d := d.(type) {
			case *WireFormatInfo:
				f.Add(d.Properties)
				r.Use(rec.agreed(f))
			case *Message:
				f.Add(d.Content)
				f.Add(d.Properties)
			}
		}
	}
	f.Add([]byte("\f\xab000")) // a list with a negative count
	f.Fuzz(func(t *testing.T, b []byte) {
		if text, err := DecodeText(b); err == nil && text != nil {
			if again, err := DecodeText(AppendText(nil, text)); err != nil || !bytes.Equal(text, again) {
				t.Fatalf("text %q became %q, %v", text, again, err)
			}
		}
		if m, err := DecodeMap(b); err == nil && !hasNaN(m) {
			c, err := AppendMap(nil, m)
			if err != nil {
				t.Fatalf("map %v: %v", m, err)
			}
			if again, err := DecodeMap(c); err != nil || !reflect.DeepEqual(m, again) {
				t.Fatalf("map %v became %v, %v", m, again, err)
			}
		}
		if s, err := DecodeStream(b); err == nil && !hasNaN(s) {
			c, err := AppendStream(nil, s)
			if err != nil {
				t.Fatalf("stream %v: %v", s, err)
			}
			if again, err := DecodeStream(c); err != nil || !reflect.DeepEqual(s, again) {
				t.Fatalf("stream %v became %v, %v", s, again, err)
			}
		}
		for _, kind := range []Type{TypeBytesMessage, TypeTextMessage} {
			if out, err := Inflate(kind, b, 1000); err == nil && len(out) > 1000 {
				t.Fatalf("%d bytes were inflated", len(out))
			}
		}
		if o, err := (&WireFormatInfo{Version: 1, Properties: b}).Options(); err == nil {
			Agree(o, Options{Version: 1})
		}
	})
}

// hasNaN reports whether v contains a NaN.
func hasNaN(v any) bool {
	switch v := v.(type) {
	case float64:
		return math.IsNaN(v)
	case float32:
		return v != v
	case []any:
		for _, e := range v {
			if hasNaN(e) {
				return true
			}
		}
	case []Property:
		for _, p := range v {
			if hasNaN(p.Value) {
				return true
			}
		}
	}
	return false
}
