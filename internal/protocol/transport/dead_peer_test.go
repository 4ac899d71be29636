package transport

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/hosts"
)

// TestDeadPeer disconnects a client's host from the network. The server must close the connection
// soon, whether or not data was in flight.
func TestDeadPeer(t *testing.T) {
	t.Parallel()
	for name, word := range map[string]string{"idle": "", "with data in flight": "more"} {
		t.Run(name, func(t *testing.T) {
			host := hosts.New(t, 1)
			cut, over := make(chan struct{}), make(chan error, 1)
			s := listen(t, host.Bridge, Config{KeepAlive: time.Second, Handler: func(_ context.Context, c net.Conn) {
				c.(*Conn).Established()
				if _, err := c.Write([]byte("hello")); err != nil {
					t.Error(err)
				}
				<-cut
				if _, err := io.WriteString(c, word); err != nil {
					t.Error(err)
				}
				_, err := c.Read(make([]byte, 1))
				over <- err
			}})
			var c net.Conn
			err := host.On(0, func() (err error) { c, err = net.Dial("tcp", s.Addr().String()); return err })
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if _, err := io.ReadFull(c, make([]byte, 5)); err != nil {
				t.Fatal(err)
			}
			if _, err := host.Isolate(0); err != nil {
				t.Fatal(err)
			}
			close(cut)
			select {
			case err := <-over:
				if err == nil {
					t.Error("received data from a disconnected host")
				}
			case <-time.After(time.Minute):
				t.Error("the connection is still open")
			}
		})
	}
}

// TestSlowReader leaves a connection's buffers full for several times the dead-peer timeout. A slow
// but live client must stay connected.
//
// The timeout must exceed 1.3 s. Linux answers at most one window probe in 500 ms, so it ignores the
// second probe. When the third probe is sent, a live peer briefly has two unanswered probes and has
// been silent for 1.3 s. Later probes are all answered, and the fourth and fifth are 3.4 s apart.
func TestSlowReader(t *testing.T) {
	t.Parallel()
	const size = 16 << 20
	s := serve(t, Config{KeepAlive: 2 * time.Second, Handler: func(_ context.Context, c net.Conn) {
		c.(*Conn).Established()
		if _, err := c.Write(make([]byte, size)); err != nil {
			t.Error(err)
		}
	}})
	c := dial(t, s)
	time.Sleep(7 * time.Second) // real time, because the kernel's probes are the subject
	if n, err := io.Copy(io.Discard, c); n != size || err != nil {
		t.Errorf("received %d of %d bytes: %v", n, size, err)
	}
}
