package load

import (
	"context"
	"net"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	codec "github.com/quorate/quorate/internal/codec/mqtt"
)

// An mqttConn is a connection of a minimal MQTT 3.1.1 client that implements only the required
// behaviour. Paho for Go would distort the results in three ways. After a reconnect, it reports
// unconfirmed messages as published. It resends them in any order, mixed with new messages. It also
// passes a QoS 2 message to the application twice if the broker sends it twice.
type mqttConn struct {
	net.Conn
	addr           string
	sessionPresent bool              // the Session Present flag of the CONNACK
	packets        chan codec.Packet // closed when the connection has ended
}

const (
	mqttTimeout  = 5 * time.Second // read and write timeout, and the keep-alive value in CONNECT
	pingInterval = time.Second     // interval between PINGREQ packets
)

// dialMQTT tries the addresses in turn until a node accepts the client. It returns nil if ctx ends
// first.
func dialMQTT(ctx context.Context, addrs []string, start int, client string, clean bool) *mqttConn {
	for n := start; ctx.Err() == nil; n++ {
		if d := connectMQTT(addrs[n%len(addrs)], client, clean); d != nil {
			return d
		}
		if n%len(addrs) == len(addrs)-1 {
			_ = timing.Sleep(ctx, 5*time.Millisecond)
		}
	}
	return nil
}

// connectMQTT connects to one node. It returns nil if the node does not accept the client.
func connectMQTT(addr, client string, clean bool) *mqttConn {
	conn, err := net.DialTimeout("tcp", addr, 500*time.Millisecond)
	if err != nil {
		return nil
	}
	d := &mqttConn{Conn: conn, addr: addr, packets: make(chan codec.Packet)}
	d.send(&codec.Connect{Version: codec.V311, ClientID: client, Clean: clean, KeepAlive: uint16(mqttTimeout / time.Second)})
	r := codec.NewReader(conn, 1<<20)
	_ = conn.SetReadDeadline(time.Now().Add(mqttTimeout))
	p, err := r.Read()
	ack, ok := p.(*codec.Connack)
	if err != nil || !ok || ack.Code != codec.Accepted {
		conn.Close()
		return nil
	}
	d.sessionPresent = ack.Present
	go d.read(r)
	return d
}

func (d *mqttConn) read(r *codec.Reader) {
	defer close(d.packets)
	for {
		_ = d.SetReadDeadline(time.Now().Add(mqttTimeout))
		p, err := r.Read()
		if err != nil {
			return
		}
		d.packets <- p
	}
}

// send writes a packet. On error it closes the connection, which in turn closes d.packets.
func (d *mqttConn) send(p codec.Packet) {
	_ = d.SetWriteDeadline(time.Now().Add(mqttTimeout))
	if _, err := d.Write(p.Append(nil, codec.V311)); err != nil {
		d.Close()
	}
}

// disconnect closes the connection without a DISCONNECT packet and waits for the reader to exit.
func (d *mqttConn) disconnect() {
	d.Close()
	for range d.packets { // discard the remaining packets as if they had not been read
	}
}
