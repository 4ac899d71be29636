package websocket

import (
	"net"
	"testing"

	"github.com/gobwas/ws"
)

func TestPartsFormOneFrame(t *testing.T) {
	server, client := net.Pipe()
	defer client.Close()
	go (&Conn{Conn: server}).WriteParts([][]byte{[]byte("head "), []byte("bödy"), nil}, 2, func(int) {})
	if op, text := readFrame(t, client); op != ws.OpText || text != "head bödy" {
		t.Errorf("got a frame of type %v with %q", op, text)
	}
}
