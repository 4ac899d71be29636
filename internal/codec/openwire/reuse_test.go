package openwire

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"testing"
)

// TestReuse passes each command to Reuse and overwrites the reader's buffer before the next read.
// Values taken from earlier commands must not change.
func TestReuse(t *testing.T) {
	for _, rec := range recordings(t) {
		for side := range byte(2) {
			stream, o := rec.stream(side), rec.agreed(t)
			fresh, reusing := NewReader(bytes.NewReader(stream)), NewReader(bytes.NewReader(stream))
			var want, got []Data
			for {
				a, errA := fresh.Read()
				b, errB := reusing.Read()
				if !errors.Is(errB, errA) {
					t.Fatalf("%s: %v, with reuse %v", rec.name, errA, errB)
				}
				if errA == io.EOF {
					break
				}
				if len(want) == 0 {
					fresh.Use(o)
					reusing.Use(o)
				}
				want, got = append(want, a), append(got, shallowCopy(b))
				reusing.Reuse(b)
				for i := range reusing.buf[:reusing.pos] {
					reusing.buf[i] = 0xff
				}
			}
			for i := range want {
				if !reflect.DeepEqual(want[i], got[i]) {
					t.Errorf("%s, command %d: %+v became %+v", rec.name, i, want[i], got[i])
				}
			}
		}
	}
}

// shallowCopy copies only the structures of a command that the Reader reuses.
func shallowCopy(d Data) Data {
	id := func(id *MessageID) *MessageID {
		if id == nil {
			return nil
		}
		c := *id
		return &c
	}
	switch d := d.(type) {
	case *Message:
		c := *d
		c.MessageID = id(d.MessageID)
		return &c
	case *MessageAck:
		c := *d
		c.FirstMessageID, c.LastMessageID = id(d.FirstMessageID), id(d.LastMessageID)
		return &c
	}
	return d
}
