package broker

import (
	"strings"
	"testing"
)

// OpenWire encodes at most 32,766 bytes of Java's form of UTF-8 in one field.
func TestPortableSelector(t *testing.T) {
	for _, c := range []struct {
		character string
		count     int
		kept      bool
	}{{"a", 30_000, true}, {"a", 32_767, false}, {"\x00", 17_000, false}, {"😀", 5000, true}, {"😀", 6000, false}} {
		text := strings.Repeat(c.character, c.count)
		if got := PortableSelector(text); (got == text) != c.kept || (got == "") == c.kept {
			t.Errorf("%d times %q became %d bytes", c.count, c.character, len(got))
		}
	}
}
