package test

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"testing"
	"time"

	codec "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// openWireLogin sends the initial commands of an OpenWire client. It returns a connection that uses
// the shortest encoding of commands.
func openWireLogin(addr, id string) (net.Conn, *codec.Encoder, error) {
	c, err := net.DialTimeout("tcp", addr, patience)
	if err != nil {
		return nil, nil, err
	}
	e := codec.NewEncoder()
	info, err := codec.Options{Version: codec.Newest, MaxInactivityDuration: 600_000}.Info()
	if err != nil {
		return nil, nil, err
	}
	first, err := e.Append(nil, info)
	if err != nil {
		return nil, nil, err
	}
	e.Use(codec.Options{Version: codec.Newest})
	second, err := e.Append(nil, &codec.ConnectionInfo{ConnectionID: &codec.ConnectionID{Value: id}})
	if err != nil {
		return nil, nil, err
	}
	_, err = c.Write(append(first, second...))
	return c, e, err
}

// hugeCommands announces a 2 GB command on many connections and sends only the beginning of it.
func hugeCommands(_ context.Context, t *testing.T, n *proc.Node) {
	for i := range 100 {
		c, err := net.DialTimeout("tcp", n.OpenWire, patience)
		if i%2 == 0 && err == nil {
			c.Close()
			c, _, err = openWireLogin(n.OpenWire, fmt.Sprint("huge", i))
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		report := append(binary.BigEndian.AppendUint32(nil, 1<<31-1), byte(codec.TypeBytesMessage))
		_, _ = c.Write(append(report, make([]byte, 100_000)...)) // the other side may close at any byte
	}
}

// silentConnections opens thousands of connections that send nothing, and checks that a normal
// client can still connect.
func silentConnections(_ context.Context, t *testing.T, n *proc.Node) {
	for i := range 5000 {
		c, err := net.DialTimeout("tcp", n.OpenWire, patience)
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		defer c.Close()
		if i%1000 == 0 {
			good, err := wire.DialOpenWire(n.OpenWire, patience)
			if err != nil {
				t.Fatalf("connect with %d silent connections open: %v", i, err)
			}
			good.Close()
		}
	}
}

// slowWriters sends the handshake in pieces of 1 to 100 bytes on as many connections. Half of them never complete it.
func slowWriters(_ context.Context, t *testing.T, n *proc.Node) {
	info, err := codec.Options{Version: codec.Newest}.Info()
	if err != nil {
		t.Fatal(err)
	}
	b, err := codec.NewEncoder().Append(nil, info)
	if err != nil {
		t.Fatal(err)
	}
	var all []net.Conn
	for range 100 {
		c, err := net.DialTimeout("tcp", n.OpenWire, patience)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		all = append(all, c)
	}
	for i := range b[:len(b)-1] {
		for k, c := range all {
			if i%(k+1) != 0 {
				continue
			}
			if _, err := c.Write(b[i:min(i+k+1, len(b)-1)]); err != nil {
				t.Fatalf("after %d bytes: %v", i, err)
			}
		}
	}
	for _, c := range all[:50] {
		var one [1]byte
		if _, err := c.Write(b[len(b)-1:]); err != nil {
			t.Fatal(err)
		}
		if err := c.SetReadDeadline(time.Now().Add(patience)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(one[:]); err != nil {
			t.Fatalf("a slow client got no response: %v", err)
		}
	}
}
