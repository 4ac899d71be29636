package client

import (
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/client/endpoint"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// A peer is a scripted STOMP server. Unlike a real broker, it lets a test choose exactly when a
// connection breaks.
type peer struct {
	server string // the header of CONNECTED
	t      *testing.T
	l      net.Listener
}

func listen(t *testing.T) *peer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return &peer{t: t, l: l}
}

func (p *peer) url() string {
	return "failover:(stomp://" + p.l.Addr().String() + ")?maxReconnectDelay=20"
}

// A socket is one accepted connection.
type socket struct {
	t *testing.T
	net.Conn
	r *frame.Reader
}

// accept accepts a connection and completes its login.
func (p *peer) accept() *socket {
	p.t.Helper()
	c, err := p.l.Accept()
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { c.Close() })
	w := &socket{p.t, c, frame.NewReader(c)}
	w.expect(frame.Connect)
	w.reply("CONNECTED\nserver:" + p.server + "\nversion:1.2\nheart-beat:0,0\n\n\x00")
	w.r.SetVersion(frame.V12)
	return w
}

func (w *socket) expect(command string) *frame.Frame {
	w.t.Helper()
	w.SetReadDeadline(time.Now().Add(2 * time.Minute))
	f, err := w.r.Read()
	if err != nil {
		w.t.Fatalf("waiting for %s: %v", command, err)
	}
	if f.Command != command {
		w.t.Fatalf("%s %v instead of %s", f.Command, f.Headers, command)
	}
	return f
}

func (w *socket) reply(s string) {
	w.t.Helper()
	if _, err := w.Write([]byte(s)); err != nil {
		w.t.Fatal(err)
	}
}

func (w *socket) receipt(f *frame.Frame) {
	w.reply("RECEIPT\nreceipt-id:" + f.Value("receipt") + "\n\n\x00")
}

// A tally records the outcomes of named sends in order.
type tally struct {
	sync.Mutex
	seen []string
	more chan struct{}
}

func newTally() *tally { return &tally{more: make(chan struct{}, 1000)} }

func (o *tally) done(name string) func(error) {
	return func(err error) {
		o.Lock()
		if err != nil {
			name += "!" + err.Error()
		}
		o.seen = append(o.seen, name)
		o.Unlock()
		o.more <- struct{}{}
	}
}

func (o *tally) wait(n int) string {
	for range n {
		<-o.more
	}
	o.Lock()
	defer o.Unlock()
	return strings.Join(o.seen, " ")
}

// An OpenWire broker sends no heart-beats during the initial delay that the client offers, so that
// delay must be well below the inactivity timeout.
func TestInitialDelay(t *testing.T) {
	o := Options{}.withDefaults()
	if offer := newOpenwire(&o, &endpoint.Target{}).offer(); offer.MaxInactivityDurationInitialDelay > offer.MaxInactivityDuration/3 {
		t.Errorf("the initial delay is %d ms, want at most a third of the timeout of %d ms", offer.MaxInactivityDurationInitialDelay, offer.MaxInactivityDuration)
	}
}
