package mqtt

import (
	"bytes"
	"sync"
	"syscall"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

// BenchmarkPublish runs 16 clients that publish 1 KiB messages with QoS 1, each with up to 100
// unconfirmed messages. The log is in memory. The measured time includes the clients, whose share
// is small.
func BenchmarkPublish(b *testing.B) {
	const clients, window = 16, 100
	_, address := serve(b, master.Config{}, Options{})
	peers := make([]*peer, clients)
	for i := range peers {
		peers[i], _ = login(b, address, string(rune('a'+i)))
	}
	var before, after syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &before)
	b.ReportAllocs()
	b.ResetTimer()
	var work sync.WaitGroup
	for _, p := range peers {
		work.Go(func() {
			n := b.N/clients + 1
			packet := wire.Publish{Topic: "t", QoS: 1, ID: 1, Payload: bytes.Repeat([]byte("x"), 1024)}
			packets := bytes.Repeat(packet.Append(nil, p.v), window/2)
			for sent, got := 0, 0; got < n; {
				for ; sent < n && sent-got <= window/2; sent += window / 2 {
					if _, err := p.Write(packets); err != nil {
						b.Error(err)
						return
					}
				}
				if _, err := p.r.Read(); err != nil {
					b.Error(err)
					return
				}
				got++
			}
		})
	}
	work.Wait()
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &after)
	used := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
	b.ReportMetric(float64(used)/float64(b.N), "cpu-ns/op")
}
