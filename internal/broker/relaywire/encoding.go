package relaywire

import (
	"encoding/binary"
	"fmt"

	"github.com/fxamacker/cbor/v2"
)

// Strings are encoded as bytes, because names that clients choose need not be valid UTF-8.
var (
	cborEncoding = must(cbor.EncOptions{String: cbor.StringToByteString, Time: cbor.TimeRFC3339Nano}.EncMode())
	cborDecoding = must(cbor.DecOptions{
		ByteStringToString: cbor.ByteStringToStringAllowed, MaxArrayElements: MaxFrame, MaxMapPairs: MaxFrame,
	}.DecMode())
)

// must returns v. It is for results whose error depends only on the program text.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Encode encodes a value as CBOR. It panics if the type has no encoding.
func Encode(v any) []byte { return must(cborEncoding.Marshal(v)) }

// Decode is the inverse of Encode.
func Decode[T any](b []byte) (v T, err error) {
	if err := cborDecoding.Unmarshal(b, &v); err != nil {
		return v, fmt.Errorf("decode %T from a relay stream: %w", v, err)
	}
	return v, nil
}

// AppendNumbers appends unsigned varints.
func AppendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendText[T string | []byte](b []byte, text T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// FlagIf returns flag if on is set, and 0 otherwise.
func FlagIf[T ~uint64](on bool, flag T) T {
	if on {
		return flag
	}
	return 0
}
