package load

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	codec "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// An mqttConn is an MQTT connection whose packets are read in the background.
type mqttConn struct {
	*wire.MQTTConn
	addr    string
	packets chan codec.Packet // closed when the connection has ended
}

const (
	keepAlive    = 5           // seconds; also the timeout of reads and writes
	pingInterval = time.Second // interval between PINGREQ packets
)

// dialMQTT tries the addresses in turn until a node accepts the client. It returns nil if ctx ends
// first.
func dialMQTT(ctx context.Context, addrs []string, start int, client string, clean bool) *mqttConn {
	for n := start; ctx.Err() == nil; n++ {
		addr := addrs[n%len(addrs)]
		if conn, err := wire.DialMQTT(addr, 500*time.Millisecond, codec.Connect{ClientID: client, Clean: clean, KeepAlive: keepAlive}); err == nil {
			d := &mqttConn{MQTTConn: conn, addr: addr, packets: make(chan codec.Packet)}
			go d.read()
			return d
		}
		if n%len(addrs) == len(addrs)-1 {
			_ = timing.Sleep(ctx, 5*time.Millisecond)
		}
	}
	return nil
}

func (d *mqttConn) read() {
	defer close(d.packets)
	for {
		p, err := d.Read()
		if err != nil {
			return
		}
		d.packets <- p
	}
}

// send writes a packet. On error it closes the connection, which in turn closes d.packets.
func (d *mqttConn) send(p codec.Packet) {
	if d.Write(p) != nil {
		d.Close()
	}
}

// disconnect closes the connection without a DISCONNECT packet and waits for the reader to exit.
func (d *mqttConn) disconnect() {
	d.Close()
	for range d.packets { // discard the remaining packets as if they had not been read
	}
}
