package amqp

import "testing"

// userIDCases says for encoded messages whether they may have a user-id.
var userIDCases = map[string]bool{
	"":                                      false,
	"\x00\x53\x73\x45":                      false,
	"\x00\x53\x73\xc0\x04\x01\xa1\x01i":     false,
	"\x00\x53\x73\xc0\x05\x02\xa1\x01i\x40": false,
	"\x00\x53\x73\xc0\x04\x02\x40\xa0\x00":  false,
	"\x00\x53\x73\xc0\x05\x02\x40\xa0\x01u": true,
	"\x00\x53\x73\xd0\x00\x00\x00\x08\x00\x00\x00\x02\x40\xa0\x01u":         true,
	"\x00\x80\x00\x00\x00\x00\x00\x00\x00\x73\xc0\x05\x02\x40\xa0\x01u":     true,
	"\x00\xa3\x14amqp:properties:list\xc0\x05\x02\x40\xa0\x01u":             true,
	"\x00\x53\x73\x45\x00\x53\x77\x40\x00\x53\x73\xc0\x05\x02\x40\xa0\x01u": true, // a second section after the body
}

func TestMayHaveUserID(t *testing.T) {
	for encoded, want := range userIDCases {
		b, got := []byte(encoded), false
		if n := testing.AllocsPerRun(1, func() { got = MayHaveUserID(b) }); got != want || n > 0 {
			t.Errorf("%q: got %t with %v allocations, want %t with none", encoded, got, n, want)
		}
	}
}

func FuzzMayHaveUserID(f *testing.F) {
	for encoded := range userIDCases {
		f.Add([]byte(encoded))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if MayHaveUserID(b) {
			return
		}
		if m, err := DecodeLeniently(b); err == nil && m.Properties != nil && len(m.Properties.UserID) > 0 {
			t.Errorf("the user-id %q was missed", m.Properties.UserID)
		}
	})
}
