package link

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/ca"
)

// sink counts the bytes that it receives.
type sink struct {
	up    chan struct{}
	bytes atomic.Int64
}

func (s *sink) Admit(Hello) error                    { return nil }
func (s *sink) Up(Hello)                             { s.up <- struct{}{} }
func (s *sink) Down(ID, error)                       {}
func (s *sink) Receive(_ ID, _ Class, p []byte)      { s.bytes.Add(int64(len(p))) }
func (s *sink) Stream(_ Hello, _ string, c net.Conn) { _ = c.Close() }

// BenchmarkLoopback sends payloads over real sockets, from one mesh to another, with keys and with certificates.
func BenchmarkLoopback(b *testing.B) {
	root := ca.New(b, "root")
	secure := stores(b, root, root.Issue(b, "all")).Mutual()
	for _, size := range []int{100, 1 << 10, 64 << 10, 1 << 20} {
		b.Run(fmt.Sprint(size), func(b *testing.B) { loopback(b, size, nil) })
		b.Run(fmt.Sprint(size, "-certificates"), func(b *testing.B) { loopback(b, size, secure) })
	}
}

func loopback(b *testing.B, size int, secure *tls.Config) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 2)
	var meshes [2]*Mesh
	var sinks [2]*sink
	var addrs []string
	for i := range meshes {
		sinks[i] = &sink{up: make(chan struct{}, 9)}
		meshes[i] = New(Config{Network: TCP{}, Bind: "127.0.0.1:0", Handler: sinks[i], TLS: secure,
			Self: func() Hello { return Hello{ID: ID(i + 1), Incarnation: 1, Address: "127.0.0.1:1"} }})
		a, err := meshes[i].Listen()
		if err != nil {
			b.Fatal(err)
		}
		addrs = append(addrs, a.String())
		go func() { done <- meshes[i].Run(ctx) }()
	}
	meshes[0].SetPeers(addrs[1:])
	meshes[1].SetPeers(addrs[:1])
	<-sinks[0].up
	<-sinks[1].up
	payload := make([]byte, size)
	b.SetBytes(int64(size))
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		for !meshes[0].Send(2, Append, payload) {
			_ = timing.Sleep(ctx, 100*time.Microsecond)
		}
	}
	for sinks[1].bytes.Load() < int64(b.N)*int64(size) {
		_ = timing.Sleep(ctx, 100*time.Microsecond)
	}
	b.StopTimer()
	cancel()
	<-done
	<-done
}
