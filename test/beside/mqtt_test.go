package beside

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/mqtt"
	stomp "github.com/quorate/quorate/internal/testkit/wire"
)

// TestDevices plays each script of testdata/mqtt to both brokers. Each line is a client's action,
// or waits for the next packet:
//
//	a> connect ID [lasting] [NAME:PASSWORD] [session]      "session" records the Session Present flag
//	a> subscribe QOS FILTER…
//	a> unsubscribe FILTER…
//	a> publish QOS TOPIC TEXT        with "retain" instead, the message is retained
//	a> will ID TOPIC TEXT            connects with a will
//	a> disconnect
//	a> break                         closes the socket without DISCONNECT
//	a<
//
// "lasting" requests a persistent session. Each action waits for its response. Clients whose names
// begin with v use the connector with virtual topics. Clients whose names begin with s use STOMP,
// with the actions "send DESTINATION TEXT" and "subscribe DESTINATION".
func TestDevices(t *testing.T) {
	both := pair(t, "mqtt.xml", "mqtt", "virtual", "stomp")
	each(t, "testdata/mqtt/*.txt", func(t *testing.T, _, script string) {
		compare(t, script, playMQTT(t, both[0], script), playMQTT(t, both[1], script))
	})
}

const (
	readTimeout = 10 * time.Second // allows for a busy machine
	user        = "device:secret"
)

// A device is one client of a script.
type device struct {
	net.Conn
	r             *wire.Reader
	stomp         *stomp.Conn
	logf          func(format string, args ...any)
	reportSession bool // record the Session Present flag

	// early holds the messages that arrived before a SUBACK. MQTT allows this order [MQTT-3.8.4]
	// and ActiveMQ sometimes uses it, so the messages are recorded as if they had followed the
	// SUBACK.
	early []wire.Packet
}

// playMQTT plays a script to one broker and returns a transcript of the responses.
func playMQTT(t *testing.T, addresses map[string]string, script string) string {
	t.Helper()
	var seen strings.Builder
	all := map[string]*device{}
	defer func() {
		for _, d := range all {
			d.Close()
		}
	}()
	for line := range strings.Lines(script) {
		line = strings.TrimSpace(line)
		name, command, ok := strings.Cut(line, "> ")
		if !ok {
			name, ok = strings.CutSuffix(line, "<")
		}
		if !ok || strings.Contains(name, " ") {
			continue // a comment or a "differs:" line
		}
		words := strings.Fields(command)
		if all[name] == nil || len(words) > 0 && (words[0] == "connect" || words[0] == "will") {
			if all[name] != nil {
				all[name].Close()
			}
			all[name] = dialDevice(t, addresses, name)
			all[name].logf = func(format string, args ...any) { fmt.Fprintf(&seen, name+": "+format+"\n", args...) }
		}
		switch d := all[name]; {
		case d.stomp != nil:
			d.doSTOMP(t, words)
		case len(words) == 0:
			d.await(0)
		default:
			for len(d.early) > 0 {
				d.await(0)
			}
			d.do(t, words)
		}
	}
	return seen.String()
}

// dialDevice connects to the connector that the client's name selects.
func dialDevice(t *testing.T, addresses map[string]string, name string) *device {
	t.Helper()
	if name[0] == 's' {
		c, err := stomp.DialIdle(addresses["stomp"], readTimeout, "login", "device", "passcode", "secret")
		if err != nil {
			t.Fatal(err)
		}
		return &device{Conn: c.Conn, stomp: c}
	}
	address := addresses["mqtt"]
	if name[0] == 'v' {
		address = addresses["virtual"]
	}
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return &device{Conn: c, r: wire.NewReader(c, 1<<20)}
}

// do sends a packet and waits for the response.
func (d *device) do(t *testing.T, words []string) {
	t.Helper()
	verb, rest := words[0], words[1:]
	qos := func() byte {
		n, err := strconv.Atoi(rest[0])
		if err != nil {
			t.Fatalf("%v: want a QoS: %v", words, err)
		}
		return byte(n)
	}
	switch verb {
	case "connect", "will":
		c := &wire.Connect{Version: wire.V311, Clean: true, ClientID: strings.Trim(rest[0], `"`), HasUser: true, HasPass: true}
		login := user
		if verb == "will" {
			c.Will = &wire.Publish{QoS: 1, Topic: rest[1], Payload: []byte(rest[2])}
			rest = rest[:1]
		}
		for _, w := range rest[1:] {
			switch w {
			case "lasting":
				c.Clean = false
			case "session":
				d.reportSession = true
			default:
				login = w
			}
		}
		name, password, _ := strings.Cut(login, ":")
		if c.User, c.Password = name, []byte(password); name == "" {
			c.HasUser, c.HasPass = false, false
		}
		d.write(c)
		d.await(wire.TypeConnack)
	case "subscribe":
		s := &wire.Subscribe{ID: 1}
		for _, f := range rest[1:] {
			s.Filters = append(s.Filters, wire.Filter{Topic: f, QoS: qos()})
		}
		d.write(s)
		d.await(wire.TypeSuback)
	case "unsubscribe":
		d.write(&wire.Unsubscribe{ID: 2, Filters: rest})
		d.await(wire.TypeUnsuback)
	case "publish", "retain":
		p := &wire.Publish{QoS: qos(), Retain: verb == "retain", Topic: rest[1], Payload: []byte(strings.Join(rest[2:], " "))}
		if p.QoS > 0 {
			p.ID = 3
		}
		d.write(p)
		switch p.QoS {
		case 1:
			d.await(wire.TypePuback)
		case 2:
			d.await(wire.TypePubrec)
			d.write(&wire.Ack{Kind: wire.TypePubrel, ID: 3})
			d.await(wire.TypePubcomp)
		}
	case "disconnect":
		d.write(&wire.Disconnect{Kind: wire.TypeDisconnect})
		d.await(wire.TypeDisconnect)
	case "break":
		d.Close()
	default:
		t.Fatalf("unknown MQTT action %q", verb)
	}
}

func (d *device) write(p wire.Packet) { _, _ = d.Write(p.Append(nil, wire.V311)) } // a failed write shows up as a missing response

// await records packets until one of the given type arrives. Type 0 matches any packet. Received
// messages are acknowledged.
func (d *device) await(want wire.Type) {
	if want == 0 && len(d.early) > 0 {
		p := d.early[0]
		d.early = d.early[1:]
		d.record(p)
		return
	}
	for {
		_ = d.SetReadDeadline(time.Now().Add(readTimeout))
		p, err := d.r.Read()
		var late net.Error
		if errors.As(err, &late) && late.Timeout() {
			d.logf("no packet received")
			return
		} else if err != nil {
			d.logf("closed")
			return
		}
		if want == wire.TypeSuback && p.Type() == wire.TypePublish {
			d.early = append(d.early, p)
			continue
		}
		d.record(p)
		if want == 0 || p.Type() == want {
			return
		}
	}
}

func (d *device) record(p wire.Packet) {
	switch p := p.(type) {
	case *wire.Connack:
		d.logf("CONNACK %d", p.Code)
		if d.reportSession {
			d.logf("session present: %v", p.Present)
		}
	case *wire.Suback:
		d.logf("%s %d", p.Kind, p.Codes)
	case *wire.Publish:
		d.logf("%s %q with QoS %d, retained: %v", p.Topic, p.Payload, p.QoS, p.Retain)
		switch p.QoS {
		case 1:
			d.write(&wire.Ack{Kind: wire.TypePuback, ID: p.ID})
		case 2:
			d.write(&wire.Ack{Kind: wire.TypePubrec, ID: p.ID})
			d.await(wire.TypePubrel)
			d.write(&wire.Ack{Kind: wire.TypePubcomp, ID: p.ID})
		}
	default:
		d.logf("%s", p.Type())
	}
}

// doSTOMP runs one script line for a STOMP client.
func (d *device) doSTOMP(t *testing.T, words []string) {
	t.Helper()
	var err error
	switch {
	case len(words) == 0:
	case words[0] == "send":
		err = d.stomp.Write("SEND", []byte(strings.Join(words[2:], " ")), "destination", words[1], "persistent", "true", "receipt", "1")
	case words[0] == "subscribe":
		err = d.stomp.Write("SUBSCRIBE", nil, "id", words[1], "destination", words[1], "receipt", "1")
	default:
		t.Fatalf("unknown STOMP action %q", words[0])
	}
	if err != nil {
		t.Fatal(err)
	}
	f, err := d.stomp.Read()
	if err != nil {
		d.logf("%v", err)
		return
	}
	d.logf("%s %s %q", f.Command, f.Headers["destination"], f.Body)
}
