package amqp

import (
	"bytes"
	"reflect"
	"testing"
)

// FuzzReader checks that arbitrary bytes cause no panic, and that decoded frames survive an encode
// and decode round trip.
func FuzzReader(f *testing.F) {
	for _, b := range recordings(f) {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, _ := read(b)
		for _, frame := range c.frames {
			again := appendFrame(nil, frameOf(frame), frame.Channel, frame.Body, frame.Payload)
			got, err := read(again)
			if err != nil || len(got.frames) != 1 {
				t.Fatalf("%+v: %v", frame.Body, err)
			}
			if got := appendFrame(nil, frameOf(frame), frame.Channel, got.frames[0].Body, frame.Payload); !bytes.Equal(got, again) {
				t.Fatalf("written as %x, then as %x", again, got)
			}
		}
	})
}

func FuzzMessage(f *testing.F) {
	for _, b := range recordings(f) {
		c, err := read(b)
		if err != nil {
			f.Fatal(err)
		}
		for _, frame := range c.frames {
			if len(frame.Payload) > 0 {
				f.Add(frame.Payload)
			}
		}
	}
	for _, e := range encodings {
		f.Add(append([]byte{codeDescribed, codeSmallUlong, byte(TypeValue)}, e.bytes...))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := DecodeMessage(b)
		lenient, lenientErr := DecodeLeniently(b)
		if lenientErr == nil {
			same := func(all [][]byte) [][]byte { return all }
			if _, err := DecodeLeniently(Splice(b, lenient.Sections, TypeApplicationProperties, same)); err != nil || !HasSections(WithoutHeader(b)) {
				t.Fatalf("the sections are damaged: %v", err)
			}
		}
		if err != nil {
			return
		}
		if lenientErr != nil || !same(m, lenient) {
			t.Fatalf("the lenient decoder reads %+v instead of %+v: %v", lenient, m, lenientErr)
		}
		once := AppendMessage(nil, m)
		n, err := DecodeMessage(once)
		if err != nil {
			t.Fatalf("%+v is written so that it cannot be read: %v", m, err)
		}
		if twice := AppendMessage(nil, n); !bytes.Equal(once, twice) {
			t.Fatalf("written as %x, then as %x", once, twice)
		}
		if n.Sections = m.Sections; len(b) < 1000 && bytes.Equal(once, b) && !same(m, n) {
			t.Fatalf("%+v and %+v", m, n)
		}
	})
}

// same is like reflect.DeepEqual, except that NaN equals NaN.
func same(a, b *Message) bool {
	return reflect.DeepEqual(a, b) || bytes.Equal(AppendMessage(nil, a), AppendMessage(nil, b))
}
