package main

import (
	"fmt"
	"io"
	"net"
	"path/filepath"

	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/codec/openwire"
)

// logins lists the kinds of idle clients. Each login function returns when the broker has accepted
// the client.
var logins = []struct {
	name     string
	protocol protocol
	login    func(c net.Conn, i int) error
}{
	{"MQTT", mqtt311, idleMQTT},
	{"MQTT, each with a subscription", mqtt311, idleMQTTSubscriber},
	{"STOMP", stomp, idleStomp},
	{"OpenWire", openWire, idleOpenWire},
	{"AMQP", amqp10, idleAMQP},
}

// idle measures the memory used by connections that log in and then send nothing. Each protocol
// runs on a fresh cluster.
func idle(dir string, o options, w io.Writer) error {
	rows := [][]string{{"idle connections", "number", "master RSS before, MB", "after, MB", "kB per connection"}}
	p := newProgress(len(logins))
	for i, l := range logins {
		q := &quorate{patient: true}
		err := runSystem(q, filepath.Join(dir, fmt.Sprint("idle", i)), func(system) error {
			before, after, err := q.measureIdle(o.load.clients, q.listeners[l.protocol], l.login)
			if err != nil {
				return err
			}
			perConn := float64(after-before) / float64(o.load.clients) / 1000
			rows = append(rows, []string{l.name, formatNumber(float64(o.load.clients)), fmt.Sprint(before >> 20), fmt.Sprint(after >> 20), fmt.Sprintf("%.1f", perConn)})
			p.step("%s: %.1f kB per connection", l.name, perConn)
			return nil
		})
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
	}
	markdown(w, rows)
	return nil
}

// measureIdle connects n clients to the master and returns the master's resident memory before and
// after they connect.
func (q *quorate) measureIdle(n int, addrs []string, login func(net.Conn, int) error) (before, after int64, err error) {
	i, err := q.masterIndex()
	if err != nil {
		return 0, 0, err
	}
	waitIdle(q.Pids())
	before = usageOf(q.Pids()[i : i+1]).rss
	const workers = 16
	conns := make([]net.Conn, n)
	defer func() {
		for _, c := range conns {
			if c != nil {
				c.Close()
			}
		}
	}()
	err = parallel(workers, func(worker int) (err error) {
		for k := worker; k < n && err == nil; k += workers {
			if conns[k], err = net.Dial("tcp", addrs[i]); err == nil {
				err = login(conns[k], k)
			}
		}
		return err
	})
	if err != nil {
		return 0, 0, err
	}
	waitIdle(q.Pids())
	return before, usageOf(q.Pids()[i : i+1]).rss, nil
}

// mqttRoundTrip sends an MQTT packet and reads a reply of answer bytes.
func mqttRoundTrip(c net.Conn, p mqtt.Packet, answer int) error {
	if _, err := c.Write(p.Append(nil, mqtt.V311)); err != nil {
		return err
	}
	b := make([]byte, answer)
	if _, err := io.ReadFull(c, b); err != nil {
		return err
	}
	if refused := b[answer-1] >= 0x80 || p.Type() == mqtt.TypeConnect && b[answer-1] != 0; refused {
		return fmt.Errorf("the broker rejected %s with the reply %x", p.Type(), b)
	}
	return nil
}

func idleMQTT(c net.Conn, i int) error {
	return mqttRoundTrip(c, &mqtt.Connect{Version: mqtt.V311, ClientID: fmt.Sprintf("device-%d", i), Clean: true, KeepAlive: 600}, 4)
}

func idleMQTTSubscriber(c net.Conn, i int) error {
	if err := idleMQTT(c, i); err != nil {
		return err
	}
	return mqttRoundTrip(c, &mqtt.Subscribe{ID: 1, Filters: []mqtt.Filter{{Topic: fmt.Sprintf("devices/%d/orders", i), QoS: 1}}}, 5)
}

func idleStomp(c net.Conn, _ int) error {
	if _, err := io.WriteString(c, "CONNECT\naccept-version:1.2\nhost:/\n\n\x00"); err != nil {
		return err
	}
	b := make([]byte, 512)
	n, err := io.ReadAtLeast(c, b, 10)
	if err == nil && string(b[:10]) != "CONNECTED\n" {
		err = fmt.Errorf("unexpected reply to CONNECT: %q", b[:n])
	}
	return err
}

func idleOpenWire(c net.Conn, i int) error {
	agreed := openwire.Options{Version: openwire.Newest}
	offer := agreed
	offer.MaxInactivityDuration = 600_000
	info, err := offer.Info()
	if err != nil {
		return err
	}
	e, r := openwire.NewEncoder(), openwire.NewReader(c)
	b, err := e.Append(nil, info)
	if err != nil {
		return err
	}
	e.Use(agreed)
	login := &openwire.ConnectionInfo{ConnectionID: &openwire.ConnectionID{Value: fmt.Sprintf("ID:idle-%d", i)}, ClientID: fmt.Sprintf("idle-%d", i)}
	login.CommandID, login.ResponseRequired = 1, true
	if b, err = e.Append(b, login); err != nil {
		return err
	}
	if _, err := c.Write(b); err != nil {
		return err
	}
	for {
		answer, err := r.Read()
		if err != nil {
			return err
		}
		switch answer := answer.(type) {
		case *openwire.WireFormatInfo:
			r.Use(agreed)
		case *openwire.Response:
			return nil
		case *openwire.ExceptionResponse:
			return fmt.Errorf("the broker rejected the login: %+v", answer.Exception)
		}
	}
}

func idleAMQP(c net.Conn, _ int) error {
	return newAMQPConn(c).login()
}
