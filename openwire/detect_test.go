package openwire

import (
	"testing"

	"github.com/quorate/quorate/openwire/wire"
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
		if speaks, sure := Begins(b[:n]); speaks != sure || sure != (n >= 13) {
			t.Errorf("after %d bytes: %v, sure %v", n, speaks, sure)
		}
	}
	for _, other := range []string{"CONNECT\n", "STOMP\nhost:h\n", "AMQP\x00\x01\x00\x00", "\x10\x25\x00\x04MQTT\x04", "GET / HTTP/1.1\r\n"} {
		if speaks, sure := Begins([]byte(other)); speaks || !sure {
			t.Errorf("%q: %v, sure %v", other, speaks, sure)
		}
	}
}
