package openwire_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/protocol/stomp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// throughputURL names the environment variable with the URL for the clients of BenchmarkPassing.
// The clients run in a separate process, so that this process measures only the broker.
const throughputURL = "QUORATE_PASSING_URL"

func TestMain(m *testing.M) {
	if url := os.Getenv(throughputURL); url != "" {
		if err := runClients(url, os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// BenchmarkPassing sends persistent text messages of 1 KiB with two properties from one client to
// another, which acknowledges each message. The log is in memory and has one replica, so the result
// is the broker's own cost per message.
func BenchmarkPassing(b *testing.B) {
	for _, p := range []struct {
		name, url string
		serve     func(context.Context, net.Conn, broker.Broker) error
	}{
		{"openwire", "failover:(tcp://%s)", func(ctx context.Context, c net.Conn, b broker.Broker) error {
			return openwire.Serve(ctx, c, b, openwire.Options{})
		}},
		{"stomp", "failover:(stomp://%s)", func(ctx context.Context, c net.Conn, b broker.Broker) error {
			return stomp.Serve(ctx, c, b, stomp.Options{})
		}},
	} {
		b.Run(p.name, func(b *testing.B) {
			n := solo.Start(b, master.Config{})
			address := n.Serve(func(ctx context.Context, c net.Conn) { _ = p.serve(ctx, c, n.Broker) })
			clients := exec.Command(os.Args[0])
			clients.Env, clients.Stderr = append(os.Environ(), throughputURL+"="+fmt.Sprintf(p.url, address)), os.Stderr
			in, err1 := clients.StdinPipe()
			out, err2 := clients.StdoutPipe()
			if err := errors.Join(err1, err2, clients.Start()); err != nil {
				b.Fatal(err)
			}
			wait := func() {
				if _, err := fmt.Fscanln(out); err != nil {
					b.Fatal("no output from the client process: ", err)
				}
			}
			wait()
			b.ReportAllocs()
			b.ResetTimer()
			before := cpuTime()
			fmt.Fprintln(in, b.N)
			wait()
			b.StopTimer()
			b.ReportMetric(float64(cpuTime()-before)/float64(b.N), "cpu-ns/op")
			if err := clients.Wait(); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// cpuTime returns the CPU time that this process has used.
func cpuTime() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		panic(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// runClients connects two clients, writes a line, reads the number of messages, transfers the
// messages and writes another line.
func runClients(url string, in, out *os.File) error {
	ctx := context.Background()
	from, err := client.Dial(ctx, url, client.Options{Window: 100})
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := client.Dial(ctx, url, client.Options{})
	if err != nil {
		return err
	}
	defer to.Close()
	sub, err := to.Subscribe(ctx, client.Spec{Destination: "/queue/orders", Prefetch: 200})
	if err != nil {
		return err
	}
	n := 0
	fmt.Fprintln(out)
	if _, err := fmt.Fscanln(in, &n); err != nil {
		return err
	}
	sent := make(chan error, 1)
	go func() { sent <- sendAll(ctx, from, n) }()
	for range n {
		d, err := sub.Receive(ctx)
		if err != nil {
			return err
		}
		if err := d.AckAsync(nil); err != nil {
			return err
		}
	}
	err = <-sent
	fmt.Fprintln(out)
	return err
}

func sendAll(ctx context.Context, c *client.Client, n int) error {
	m := &client.Message{Destination: "/queue/orders", Persistent: true, Text: true, Body: bytes.Repeat([]byte("x"), 1024),
		Headers: []frame.Header{{Name: "region", Value: "north"}, {Name: "count", Value: "7"}}}
	for range n {
		if err := c.SendAsync(ctx, m, func(error) {}); err != nil {
			return err
		}
	}
	return nil
}
