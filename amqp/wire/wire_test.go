package wire

import (
	"bytes"
	"encoding/hex"
	"reflect"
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
