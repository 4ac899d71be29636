package amqp

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// recordings returns captured traffic between AMQP clients and a real ActiveMQ (make record NAME=translation),
// keyed by file name. A file name consists of the client, the operation, and the side that sent the
// bytes.
func recordings(t testing.TB) map[string][]byte {
	t.Helper()
	files, err := filepath.Glob("testdata/*-*.*")
	if err != nil || len(files) < 16 {
		t.Fatalf("%d recordings, %v", len(files), err)
	}
	all := make(map[string][]byte)
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all[filepath.Base(file)] = b
	}
	return all
}

// A recording holds the protocol headers and frames that one side of a connection sent.
type recording struct {
	protocols []string
	frames    []Frame
}

// read reads a recording. The frames keep their payloads.
func read(b []byte) (c recording, err error) {
	r := NewReader(bytes.NewReader(b))
	r.SetLimit(1 << 20)
	for {
		if r.fill(4) == nil && string(r.buf[r.pos:r.pos+4]) == "AMQP" {
			p, err := r.Protocol()
			if err != nil {
				return c, err
			}
			c.protocols = append(c.protocols, p)
			continue
		}
		f, err := r.Read()
		if errors.Is(err, io.EOF) {
			return c, nil
		} else if err != nil {
			return c, err
		}
		f.Payload = bytes.Clone(f.Payload)
		c.frames = append(c.frames, f)
	}
}

// find returns the first performative of a type, with its payload.
func find[T Composite](t *testing.T, c recording) (T, []byte) {
	t.Helper()
	for _, f := range c.frames {
		if p, ok := f.Body.(T); ok {
			return p, f.Payload
		}
	}
	var none T
	t.Fatalf("no %v", none.Type())
	return none, nil
}

// In the recordings, each client sends the text NAME-0 to the queue "recorded" and then receives
// it.
func TestRecordings(t *testing.T) {
	for file, b := range recordings(t) {
		t.Run(file, func(t *testing.T) {
			c, err := read(b)
			if err != nil {
				t.Fatal(err)
			}
			if want := []string{ProtocolSASL, ProtocolAMQP}; !reflect.DeepEqual(c.protocols, want) {
				t.Errorf("protocol headers %q", c.protocols)
			}
			name, verb, _ := strings.Cut(strings.Replace(file, "qpid-", "qpid.", 1), "-")
			if strings.HasPrefix(file, "go-amqp") {
				name, verb = "go-amqp", strings.TrimPrefix(file, "go-amqp-")
			}
			name = strings.Replace(name, ".", "-", 1)
			switch verb {
			case "send.client":
				attach, _ := find[*Attach](t, c)
				if attach.Role != RoleSender || !strings.HasSuffix(attach.Target.Address.Value, "recorded") {
					t.Errorf("%+v to %+v", attach, attach.Target)
				}
				if init, _ := find[*Init](t, c); init.Mechanism != "ANONYMOUS" {
					t.Errorf("%+v", init)
				}
				wantText(t, c, name+"-0")
			case "receive.broker":
				wantText(t, c, name+"-0")
			case "receive.client":
				if d, _ := find[*Disposition](t, c); d.Role != RoleReceiver || !reflect.DeepEqual(d.State, &Accepted{}) {
					t.Errorf("%+v", d)
				}
			case "send.broker":
				if m, _ := find[*Mechanisms](t, c); !reflect.DeepEqual(m.Mechanisms, []Symbol{"PLAIN", "ANONYMOUS"}) {
					t.Errorf("%+v", m)
				}
				if o, _ := find[*Open](t, c); o.ContainerID != "activemq" {
					t.Errorf("%+v", o)
				}
			}
		})
	}
}

// wantText checks that the only message in a recording is durable and has the given text.
func wantText(t *testing.T, c recording, text string) {
	t.Helper()
	_, payload := find[*Transfer](t, c)
	m, err := DecodeMessage(payload)
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(m.Body, Value{text}) || !m.Header.Durable.Value {
		t.Errorf("%+v, %+v", m.Header, m.Body)
	}
}

// Recorded frames are unchanged by an encode and decode round trip.
func TestRecordingsRoundTrip(t *testing.T) {
	for file, b := range recordings(t) {
		c, err := read(b)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range c.frames {
			again := appendFrame(nil, frameOf(f), f.Channel, f.Body, f.Payload)
			got, err := read(again)
			if err != nil || len(got.frames) != 1 || !reflect.DeepEqual(got.frames[0], f) {
				t.Errorf("%s: %+v was read again as %+v, %v", file, f, got.frames, err)
			}
		}
	}
}

func frameOf(f Frame) byte {
	if f.SASL {
		return frameSASL
	}
	return frameAMQP
}
