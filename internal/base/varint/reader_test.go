package varint

import (
	"encoding/binary"
	"math"
	"testing"
)

func TestReader(t *testing.T) {
	b := binary.AppendVarint([]byte{7}, math.MinInt64)
	b = append(binary.AppendUvarint(b, 3), "abc"...)
	b = append(binary.AppendUvarint(b, 2), 1, 1)
	r := Reader{B: b}
	if v, n, s, c := r.Byte(), r.Varint(), string(r.Bytes()), r.Count(1); v != 7 || n != math.MinInt64 || s != "abc" || c != 2 || r.Bad || len(r.B) != 2 {
		t.Errorf("%d, %d, %q, %d: %+v", v, n, s, c, r)
	}
	for name, read := range map[string]func(*Reader){
		"byte":   func(r *Reader) { r.Byte() },
		"number": func(r *Reader) { r.Uvarint() },
		"bytes":  func(r *Reader) { r.B = []byte{200, 1, 'a'}; r.Bytes() },
		"count":  func(r *Reader) { r.B = []byte{2, 1, 1, 1}; r.Count(2) },
	} {
		r := Reader{}
		if read(&r); !r.Bad || r.Byte() != 0 || r.Uvarint() != 0 || r.Bytes() != nil {
			t.Errorf("missing %s: %+v", name, r)
		}
	}
}
