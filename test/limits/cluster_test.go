//go:build linux

package limits

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A cluster has three nodes with an MQTT connector.
type cluster struct {
	*proc.Cluster
	t      *testing.T
	ctx    context.Context
	memory int // broker.memory in bytes
}

func startCluster(t *testing.T, memory int) *cluster {
	if os.Getenv("QUORATE_LIMITS") == "" {
		t.Skip("run by `make suite NAME=limits`")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	t.Cleanup(cancel)
	f := &cluster{proc.New(t, proc.Setup{Nodes: 3, MQTT: true, LongTimeouts: true}), t, ctx, memory}
	for _, n := range f.Nodes {
		n.Env = append(n.Env, fmt.Sprintf("QUORATE_MEMORY=%dmb", memory>>20), "QUORATE_CONSOLE=off")
	}
	f.Start(f.Nodes...)
	return f
}

// processes returns the running nodes, the master first.
func (f *cluster) processes() (all []*node) {
	master := f.master()
	for _, n := range append([]*proc.Node{master}, f.Others(master)...) {
		if n.Running() {
			all = append(all, &node{t: f.t, pid: n.Pid()})
		}
	}
	return all
}

// measure logs the duration of a step, and reports its costs.
func (f *cluster) measure(name string, step func()) {
	for _, p := range f.processes() {
		p.awaitIdle()
	}
	before, began := f.processorTimes(), time.Now()
	step()
	f.t.Logf("%s: %v", name, time.Since(began).Round(time.Millisecond))
	f.report(before)
}

// processorTimes returns the processor time of each running node by its process ID.
func (f *cluster) processorTimes() map[int]time.Duration {
	all := map[int]time.Duration{}
	for _, p := range f.processes() {
		all[p.pid] = p.processorTime()
	}
	return all
}

// report logs the processor time that each node has used since processorTimes, and checks its peak memory.
func (f *cluster) report(before map[int]time.Duration) {
	for i, p := range f.processes() {
		used, peak := p.awaitIdle()-before[p.pid], p.peakMemory()
		f.t.Logf("  %s: %v of processor time, peak of %d MiB", []string{"master", "slave", "slave"}[i], used.Round(time.Millisecond), peak>>20)
		if peak > f.memory*3/2 {
			f.t.Errorf("the peak exceeds 1.5 times broker.memory")
		}
	}
}

// inParallel calls work for each number below n, on several goroutines.
func (f *cluster) inParallel(n, workers int, work func(int) error) {
	errs := make([]error, workers)
	var wg sync.WaitGroup
	for w := range errs {
		wg.Go(func() {
			for i := w; i < n && errs[w] == nil; i += workers {
				errs[w] = work(i)
			}
		})
	}
	wg.Wait()
	for _, err := range errs {
		check(f.t, err)
	}
}

// inSession resumes a session, runs work, and disconnects.
func (f *cluster) inSession(address, id string, work func(*mqttClient) error) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(f.ctx, func() { conn.Close() })()
	c, err := connectMQTT(conn, id, true)
	if err == nil {
		err = work(c)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", id, err)
	}
	return signOff(conn)
}

// signOff ends an MQTT connection in order.
func signOff(conn net.Conn) error {
	_, err := conn.Write((&mqtt.Disconnect{Kind: mqtt.TypeDisconnect}).Append(nil, mqtt.V5))
	_, _ = io.Copy(io.Discard, conn)                          // until the node closes
	return errors.Join(err, conn.(*net.TCPConn).SetLinger(0)) // frees the port at once
}

// master returns the master when it has opened all its ports.
func (f *cluster) master() *proc.Node {
	n := f.Master(f.ctx)
	f.await(n, func(st console.Status) bool { return st.Role == console.Master && st.Ready })
	return n
}

func (f *cluster) await(n *proc.Node, done func(console.Status) bool) console.Status {
	for tick := time.Tick(5 * time.Millisecond); ; <-tick {
		if st, err := n.Status(f.ctx); err == nil && done(st) {
			return st
		}
		check(f.t, f.ctx.Err())
	}
}
