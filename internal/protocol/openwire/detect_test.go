package openwire

import (
	"testing"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

func TestBegins(t *testing.T) {
	info, err := wire.Options{Version: wire.Newest}.Info()
	if err != nil {
		t.Fatal(err)
	}
	b, err := wire.NewEncoder().Append(nil, info)
	if err != nil {
		t.Fatal(err)
	}
	for n := range b {
		if matches, certain := Begins(b[:n]); matches != certain || certain != (n >= 13) {
			t.Errorf("after %d bytes: matches %v, certain %v", n, matches, certain)
		}
	}
	for _, other := range []string{"CONNECT\n", "STOMP\nhost:h\n", "AMQP\x00\x01\x00\x00", "\x10\x25\x00\x04MQTT\x04", "GET / HTTP/1.1\r\n"} {
		if matches, certain := Begins([]byte(other)); matches || !certain {
			t.Errorf("%q: matches %v, certain %v", other, matches, certain)
		}
	}
}
