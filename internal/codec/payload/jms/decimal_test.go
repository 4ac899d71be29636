package jms

import (
	"math"
	"math/big"
	"strings"
	"testing"

	wire "github.com/quorate/quorate/internal/codec/amqp"
)

func TestNumbersWithoutAJMSTypeBecomeText(t *testing.T) {
	for _, c := range []struct{ sent, want any }{
		{uint64(math.MaxInt64), int64(math.MaxInt64)},
		{uint64(math.MaxUint64), "18446744073709551615"},
		{wire.Decimal32{0x32, 0x80, 0, 1}, "1"},
		{wire.Decimal32{0xb1, 0x80, 0x02, 0xee}, "-7.50"},
		{wire.Decimal32{0x77, 0xf8, 0x96, 0x7f}, "9.999999E+96"},
		{wire.Decimal32{0, 0, 0, 1}, "1E-101"},
		{wire.Decimal32{0x6c, 0xbf, 0xff, 0xff}, "0"},
		{wire.Decimal32{0xf8}, "-Infinity"},
		{wire.Decimal64{0x31, 0x60, 0, 0, 0, 0, 0, 5}, "0.005"},
		{wire.Decimal64{0x7c}, "NaN"},
		{wire.Decimal128{0: 0x30, 1: 0x3c, 14: 0x07, 15: 0xcf}, "19.99"},
	} {
		if got, ok := Property(c.sent); !ok || got != c.want {
			t.Errorf("%x becomes %#v, want %#v", c.sent, got, c.want)
		}
	}
}

func FuzzDecimalText(f *testing.F) {
	f.Add([]byte("\x77\xf8\x96\x7f"))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		if _, ok := decimalFormats[len(encoded)]; !ok {
			return
		}
		text := decimalText(encoded)
		if _, ok := new(big.Rat).SetString(text); !ok && text != "NaN" && !strings.HasSuffix(text, "Infinity") {
			t.Errorf("%x becomes %q", encoded, text)
		}
	})
}
