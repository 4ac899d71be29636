package link

import (
	"io"
	"net"
	"testing"
)

// A node of 0.5 that falls back to a connection without TLS gets no handshake, and so no upgrade step.
func TestNoDowngrade(t *testing.T) {
	c, err := net.Dial("tcp", start(t, 1, "secret").addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write(append([]byte(magic+hasTLS), make([]byte, nonceSize-len(hasTLS))...)); err != nil {
		t.Fatal(err)
	}
	if answer, _ := io.ReadAll(c); len(answer) > 0 {
		t.Errorf("the node answers %q", answer)
	}
}
