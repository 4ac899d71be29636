package link

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"testing"
	"time"
)

// A payload arrives as the concatenation of its parts, wherever the fragments end.
func TestParts(t *testing.T) {
	a, b := pair(t)
	data := make([]byte, 3*maxFragment)
	rand.NewChaCha8([32]byte{}).Read(data)
	for _, cut := range []int{0, 1, maxFragment - lengthBytes, maxFragment, len(data)} {
		if !a.SendParts(2, Append, data[:cut], [][]byte{nil, data[cut:], {}}) {
			t.Fatal("not sent")
		}
		if got := take(t, b.got, "payload"); !bytes.Equal(got[1:], data) {
			t.Errorf("cut at %d: %d bytes differ", cut, len(got)-1)
		}
	}
}

// Senders write directly until the socket is full. They never block, and the writer goroutine
// continues in the middle of a record.
func TestDirectWritesToFullSocket(t *testing.T) {
	l, err := TCP{}.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := TCP{}.Dial(t.Context(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	receiver, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer receiver.Close()
	m, sender := New(Config{Network: TCP{}, Silence: time.Minute}), plainConn(c)
	decrypted, accepted := tls.Server(receiver, m.keyConfig()), make(chan error, 1)
	go func() { accepted <- decrypted.Handshake() }()
	if err := errors.Join(m.secure(sender, "", byKey), <-accepted); err != nil {
		t.Fatal(err)
	}
	o := newOutbound(m, Hello{}, "", sender, 0)
	defer o.close()
	if _, err := o.writeChunk(); err != nil { // the first keep-alive
		t.Fatal(err)
	}

	const size = 5000
	sent, direct := 0, 0
	for ; sent < direct+10; sent++ { // no goroutine reads or writes yet
		if !o.send(Append, newPayload(binary.BigEndian.AppendUint32(make([]byte, size), uint32(sent)), nil)) {
			t.Fatalf("payload %d was dropped", sent)
		}
		if len(o.records) == 0 && o.queue.size() == 0 {
			direct++
		}
	}
	if direct == 0 {
		t.Error("no payload was written directly")
	}
	stopped := make(chan error, 1)
	go func() { stopped <- o.write() }()
	f := frameReader{r: bufio.NewReader(decrypted), max: 1 << 20}
	for i := 0; i < sent; {
		_, p, err := f.next()
		if err != nil {
			t.Fatal(err)
		}
		if p == nil {
			continue
		}
		if got := binary.BigEndian.Uint32(p[size:]); got != uint32(i) {
			t.Fatalf("payload %d arrived in place of %d", got, i)
		}
		i++
	}
	o.close()
	take(t, stopped, "end of the writer")
}
