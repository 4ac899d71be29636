package bom

import "testing"

func TestDecode(t *testing.T) {
	for _, data := range []string{"\xef\xbb\xbfaé", "\xff\xfea\x00\xe9\x00", "\xfe\xff\x00a\x00\xe9"} {
		if text, marked := Decode([]byte(data)); string(text) != "aé" || !marked {
			t.Errorf("%q: got %q, %v", data, text, marked)
		}
	}
}
