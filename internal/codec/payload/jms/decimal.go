package jms

import (
	"fmt"
	"math/big"
	"strings"
)

// decimalFormats has the parameters of the IEEE 754-2008 decimal types, by their size in bytes.
var decimalFormats = map[int]struct{ exponentBits, bias, digits int }{4: {8, 101, 7}, 8: {10, 398, 16}, 16: {14, 6176, 34}}

// decimalText returns the exact value of a decimal in the binary integer decimal encoding [AMQP 1.6.13].
// A finite value has the notation of Java's BigDecimal.toString.
func decimalText(encoded []byte) string {
	format, first, sign := decimalFormats[len(encoded)], encoded[0], ""
	if first&0x80 != 0 {
		sign = "-"
	}
	switch first & 0x7c {
	case 0x7c:
		return "NaN"
	case 0x78:
		return sign + "Infinity"
	}
	coefficientBits := 8*len(encoded) - 1 - format.exponentBits
	large := first&0x60 == 0x60 // the exponent follows these two bits, and the coefficient begins with an implied 100
	if large {
		coefficientBits -= 2
	}
	high, coefficient := new(big.Int).SetBytes(encoded), new(big.Int)
	high.DivMod(high, new(big.Int).Lsh(big.NewInt(1), uint(coefficientBits)), coefficient)
	if large {
		coefficient.SetBit(coefficient, coefficientBits+2, 1)
	}
	digits := coefficient.String()
	if len(digits) > format.digits { // the standard reads such a coefficient as zero
		digits = "0"
	}
	return sign + scaled(digits, int(high.Int64())&(1<<format.exponentBits-1)-format.bias)
}

// scaled formats the product of an integer and a power of ten.
func scaled(digits string, exponent int) string {
	point := len(digits) + exponent // the number of digits before the decimal point
	switch {
	case exponent == 0:
		return digits
	case exponent > 0 || point < -5:
		return fmt.Sprintf("%sE%+d", strings.TrimSuffix(digits[:1]+"."+digits[1:], "."), point-1)
	case point > 0:
		return digits[:point] + "." + digits[point:]
	}
	return "0." + strings.Repeat("0", -point) + digits
}
