package openwire

import (
	"bytes"
	"testing"
	"time"
)

func TestComplete(t *testing.T) {
	for _, c := range []struct{ client, broker, want time.Duration }{
		{time.Second, time.Minute, time.Second},
		{time.Minute, time.Second, time.Second},
		{-1, time.Minute, 0},
	} {
		remote := HandshakeOffer(c.broker)
		remote.ProviderName = "ActiveMQ"
		reply, err := remote.Info()
		if err != nil {
			t.Fatal(err)
		}
		var conn bytes.Buffer
		reader := NewReader(&conn)
		got, err := CompleteHandshake(HandshakeOffer(c.client), reply, NewEncoder(), reader)
		if err != nil || got.Inactivity != c.want || got.Remote.ProviderName != "ActiveMQ" {
			t.Fatalf("%+v: got %+v, %v", c, got, err)
		}
		// The reader and the encoder must use the same format.
		conn.Write(got.KeepAlive)
		conn.Write(got.Shutdown)
		for _, want := range []Data{&KeepAliveInfo{}, &ShutdownInfo{}} {
			if d, err := reader.Read(); err != nil || d.Type() != want.Type() {
				t.Errorf("got %v, %v, want %v", d, err, want.Type())
			}
		}
	}
}
