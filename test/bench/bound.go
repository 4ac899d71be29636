package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// boundID is the name of the lower bound in the -systems flag.
const boundID = "bound"

const errOnlyB = unsupportedError("runs only workload b with 1 KiB")

// A bound measures the lower bound of the latency in workload b. It consists of three processes that
// only encrypt, forward, write and flush each message (see bound_node.go).
type bound struct {
	processes
	files []string
	conn  net.Conn // to the leader
}

func (b *bound) Name() string { return "Lower bound" }

func (b *bound) Start(dir string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	ports, err := proc.Ports(3)
	if err != nil {
		return err
	}
	var addrs []string
	for _, port := range ports {
		addrs = append(addrs, fmt.Sprintf("127.0.0.1:%d", port))
	}
	for i, addr := range addrs {
		file := filepath.Join(dir, fmt.Sprintf("n%d", i))
		b.files = append(b.files, file)
		argv := []string{self, boundCommand, file, addr}
		if i == 0 {
			argv = append(argv, addrs[1:]...)
		}
		if err := b.start(file+".log", nil, argv...); err != nil {
			return err
		}
	}
	b.conn, err = dialWhenUp(addrs[0])
	return err
}

func (b *bound) Stop() {
	if b.conn != nil {
		b.conn.Close()
	}
	b.processes.Stop()
}

// run measures workload b. It can be called once after Start.
func (b *bound) run(w workload, l load) ([]result, error) {
	if w.name != "b" || l.size != boundSize {
		return nil, errOnlyB
	}
	m := beginMeasurement(b, w.name, l)
	sent, err := b.send(newQuota(l.time, 0), &m.lat)
	rs, err := m.end(int64(len(sent)), int64(len(sent)), err)
	if err == nil {
		err = b.verify(sent)
	}
	if err != nil {
		return nil, err
	}
	return rs, nil
}

// send sends one message at a time, and returns the stamps of the confirmed messages.
func (b *bound) send(q *quota, lat *latencies) (sent []stamp, err error) {
	if err := b.conn.SetDeadline(q.until.Add(startTimeout)); err != nil {
		return nil, err
	}
	var ds []time.Duration
	bodies, confirmation := newBodies(boundSize), make([]byte, 1)
	for now, ok := q.take(); ok; now, ok = q.take() {
		if _, err := b.conn.Write(bodies.next(now)); err != nil {
			return nil, err
		}
		if _, err := io.ReadFull(b.conn, confirmation); err != nil {
			return nil, err
		}
		ds, sent = append(ds, time.Since(now)), append(sent, stamp(now.UnixNano()))
	}
	lat.add(ds)
	return sent, nil
}

// verify checks that a majority of the files contains each message that was not overwritten.
func (b *bound) verify(sent []stamp) error {
	first := max(0, len(sent)-boundSlots)
	copies := make([]int, len(sent))
	for _, file := range b.files {
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		for i := first; i < len(sent); i++ {
			if stampOf(data[boundOffset(i):]) == sent[i] {
				copies[i]++
			}
		}
	}
	for i := first; i < len(sent); i++ {
		if copies[i] < 2 {
			return fmt.Errorf("%w: message %d is in %d of 3 files", errMismatch, i, copies[i])
		}
	}
	return nil
}

func (b *bound) Producer([]destination, int, int) (producer, error) { return nil, errOnlyB }

func (b *bound) Consumer([]string, int) (consumer, error) { return nil, errOnlyB }

func (b *bound) Subscriber(string, string, int) (consumer, error) { return nil, errOnlyB }

func (b *bound) Transactional() (*client.Client, error) { return nil, errOnlyB }

// dialWhenUp connects to a process that may not listen yet.
func dialWhenUp(addr string) (net.Conn, error) {
	for deadline := time.Now().Add(startTimeout); ; <-time.After(10 * time.Millisecond) {
		c, err := net.Dial("tcp", addr)
		if err == nil || time.Now().After(deadline) {
			return c, err
		}
	}
}
