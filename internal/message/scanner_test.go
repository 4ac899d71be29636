package message

import (
	"bytes"
	"fmt"
	"testing"
)

// wantSameAsDecodeHeader checks that s and DecodeHeader return the same message or the same error.
func wantSameAsDecodeHeader(t *testing.T, s *HeaderScanner, b []byte) {
	t.Helper()
	want, wantErr := DecodeHeader(b)
	got, err := s.Decode(b)
	if fmt.Sprint(err) != fmt.Sprint(wantErr) {
		t.Fatalf("%q: got the error %v, want %v", b, err, wantErr)
	}
	if err == nil && !bytes.Equal(got.AppendHeader(nil), want.AppendHeader(nil)) {
		t.Fatalf("got  %+v\nwant %+v", got, want)
	}
}

// Nothing of one header remains in the next message, also after an error.
func TestHeaderScanner(t *testing.T) {
	plain := &Message{ID: "ID:1", Destination: Destination{Queue, "q"}}
	nested := plain.With("m", []Property{{"k", "v"}}).With("after", int32(1))
	var s HeaderScanner
	for _, m := range []*Message{plain, nested, full(), plain, nested, full().WithIdentity("ID:copy-1"), plain.With("p", "v")} {
		b := m.AppendHeader(nil)
		for n := range len(b) + 1 {
			wantSameAsDecodeHeader(t, &s, b[:n])
		}
	}
}

func TestHeaderScannerAllocatesOnce(t *testing.T) {
	m := &Message{ID: "ID:1", Destination: Destination{Queue, "orders"}, Type: "order"}
	b := m.With("urgent", true).AppendHeader(nil)
	var s HeaderScanner
	n := testing.AllocsPerRun(100, func() {
		if _, err := s.Decode(b); err != nil {
			t.Fatal(err)
		}
	})
	if n > 1 {
		t.Fatalf("%v allocations for one header, want 1", n)
	}
}
