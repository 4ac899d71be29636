package amqp

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"slices"
	"testing"
)

// TestFlowExample verifies the example in the package comment.
func TestFlowExample(t *testing.T) {
	want := "005313" + "c01107" + "43" + "707fffffff" + "43" + "707fffffff" + "43" + "40" + "520a"
	f := &Flow{NextIncomingID: Some(uint32(0)), IncomingWindow: 1<<31 - 1, OutgoingWindow: 1<<31 - 1, Handle: Some(uint32(0)), LinkCredit: Some(uint32(10))}
	if got := hex.EncodeToString(AppendComposite(nil, f)); got != want {
		t.Fatalf("got  %s\nwant %s", got, want)
	}
	frame := AppendFrame(nil, 3, f, nil)
	got, err := NewReader(bytes.NewReader(frame)).Read()
	if err != nil || got.Channel != 3 || !reflect.DeepEqual(got.Body, f) {
		t.Fatalf("read %+v, %v", got, err)
	}
}

// The elements of an array share their descriptor, so the text of nested descriptors grows exponentially.
func TestErrorOmitsACompoundDescriptor(t *testing.T) {
	var descriptor any = true
	for range 6 {
		descriptor = slices.Repeat(Array{Described{descriptor, nil}}, 10)
	}
	b := AppendValue(nil, Described{descriptor, nil})
	if _, err := DecodeMessage(b); err == nil {
		t.Error("the message is accepted")
	} else if n := len(err.Error()); n > 200 {
		t.Errorf("the error for %d bytes has %d bytes", len(b), n)
	}
}

func TestUnreadableValuesKeepTheDecoderBounded(t *testing.T) {
	nulls := make(Array, 120)
	b := AppendMessage(nil, &Message{ApplicationProperties: slices.Repeat(Map{{nulls, nulls}}, 50_000)})
	m, err := DecodeLeniently(b)
	if err != nil {
		t.Fatal(err)
	}
	values := 0
	for _, p := range m.ApplicationProperties {
		key, _ := p.Key.(Array)
		value, _ := p.Value.(Array)
		values += len(key) + len(value)
	}
	if values > maxValues {
		t.Errorf("%d bytes are decoded to %d values", len(b), values)
	}
}
