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
	if f, err := ws.ReadFrame(client); err != nil || !f.Header.Fin || f.Header.OpCode != ws.OpText || string(f.Payload) != "head bödy" {
		t.Errorf("got %+v, %v", f, err)
	}
}
