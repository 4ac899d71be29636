package load

import (
	"context"
	"net"
	"time"

	codec "github.com/quorate/quorate/mqtt/wire"
)

// A device is one connection of a client that speaks MQTT 3.1.1. It does what the protocol asks for, and no more. Paho for Go
// would blur the picture: it reports what had no answer as published when it has connected again, sends that in any order and beside
// what is new, and gives a message of QoS 2 to the program twice if the broker had to send it twice.
type mqttConn struct {
	net.Conn
	addr           string
	sessionPresent bool              // the broker knows the session
	packets        chan codec.Packet // closed when the connection has ended
}

const (
	mqttTimeout  = 5 * time.Second // that long nothing has to come before a device gives up a connection
	pingInterval = time.Second     // between signs of life
)

// dialDevice tries the addresses in turn until one lets the client in. It returns nil when ctx ends.
func dialMQTT(ctx context.Context, addrs []string, start int, client string, clean bool) *mqttConn {
	for n := start; ctx.Err() == nil; n++ {
		if d := connectMQTT(addrs[n%len(addrs)], client, clean); d != nil {
			return d
		}
		if n%len(addrs) == len(addrs)-1 {
			pause(ctx, 5*time.Millisecond)
		}
	}
	return nil
}

// greet returns nil if the node does not let the client in.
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

// say writes a packet. After an error the connection ends, which packets tells.
func (d *mqttConn) send(p codec.Packet) {
	_ = d.SetWriteDeadline(time.Now().Add(mqttTimeout))
	if _, err := d.Write(p.Append(nil, codec.V311)); err != nil {
		d.Close()
	}
}

// leave breaks the connection, and waits for its end.
func (d *mqttConn) disconnect() {
	d.Close()
	for range d.packets { // what comes now was never read
	}
}
