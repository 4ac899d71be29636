package stomp

import "testing"

func TestBegins(t *testing.T) {
	for first, want := range map[string][2]bool{
		"": {false, false}, "\n\r\n": {false, false}, "C": {false, false}, "CONNEC": {false, false}, "STOM": {false, false},
		"CONNECT": {true, true}, "\nSTOMP\n": {true, true}, "\r\nCONNECT\r\nlogin:a": {true, true},
		"SEND\n": {false, true}, "connect": {false, true}, "\x00\x00\x00\xf0\x01ActiveMQ": {false, true},
	} {
		if match, certain := Begins([]byte(first)); match != want[0] || certain != want[1] {
			t.Errorf("%q: match %v, certain %v", first, match, certain)
		}
	}
}
