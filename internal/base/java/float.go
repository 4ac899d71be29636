package java

import (
	"math"
	"strconv"
	"strings"
)

// FormatFloat formats f like Java's toString. The result always has a decimal point, and has an
// exponent if the magnitude is below 1E-3 or at least 1E7. bits is 32 for a float and 64 for a
// double.
func FormatFloat(f float64, bits int) string {
	switch a := math.Abs(f); {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	case a == 0 || 1e-3 <= a && a < 1e7:
		return withPoint(strconv.FormatFloat(f, 'f', -1, bits))
	}
	mantissa, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'E', -1, bits), "E")
	sign := ""
	if exponent[0] == '-' {
		sign = "-"
	}
	return withPoint(mantissa) + "E" + sign + strings.TrimLeft(exponent, "+-0")
}

func withPoint(s string) string {
	if strings.Contains(s, ".") {
		return s
	}
	return s + ".0"
}
