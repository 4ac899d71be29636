package test

import (
	"io"
	"net"
	"sync"
	"testing"
)

// A tcpProxy forwards connections to an address and can break them.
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
	_, _ = io.Copy(to, from) // when one side closes, close the other
	to.Close()
	from.Close()
}

// cut breaks all open connections. New connections are still accepted.
func (w *tcpProxy) cut() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.conns {
		c.Close()
	}
	w.conns = nil
}
