package test

import (
	"io"
	"net"
	"sync"
	"testing"
)

// A cable passes connections on to an address, until it is cut.
type tcpProxy struct {
	address string
	mu      sync.Mutex
	conns   []net.Conn
}

func newTCPProxy(t *testing.T, to string) *tcpProxy {
	t.Helper()
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	w := &tcpProxy{address: port.Addr().String()}
	var work sync.WaitGroup
	work.Go(func() {
		for {
			here, err := port.Accept()
			if err != nil {
				return
			}
			there, err := net.Dial("tcp", to)
			if err != nil {
				here.Close()
				continue
			}
			w.mu.Lock()
			w.conns = append(w.conns, here, there)
			w.mu.Unlock()
			work.Go(func() { forward(here, there) })
			work.Go(func() { forward(there, here) })
		}
	})
	t.Cleanup(func() {
		port.Close()
		w.cut()
		work.Wait()
	})
	return w
}

func forward(to, from net.Conn) {
	_, _ = io.Copy(to, from) // an end of the cable breaks the other one
	to.Close()
	from.Close()
}

// cut breaks all connections. New ones may follow.
func (w *tcpProxy) cut() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.conns {
		c.Close()
	}
	w.conns = nil
}
