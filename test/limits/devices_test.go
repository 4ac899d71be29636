//go:build linux

package limits

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/proc"
)

var devices = flag.Int("devices", 100_000, "number of MQTT devices in TestDevicesReconnect")

const (
	// connecting is the number of devices that connect at the same time.
	connecting = 1000
	// maxPause is the longest time that another queue may go without a delivery, including the failover.
	maxPause = time.Second
	// onlineBytes and offlineBytes are the broker.memory that the manual recommends for each device.
	onlineBytes, offlineBytes = 64 << 10, 16 << 10
)

// TestDevicesReconnect kills the master of three nodes, and lets all MQTT devices return to the next one. Each device has a
// persistent session, a will, a wildcard subscription and two retained messages. Another queue must keep delivering.
func TestDevicesReconnect(t *testing.T) {
	var files syscall.Rlimit
	check(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files))
	online := int(min(uint64(*devices), max(files.Cur/10*9, connecting)-connecting))
	memory := max(online*onlineBytes+(*devices-online)*offlineBytes, 320<<20)
	f := &fleet{startCluster(t, memory), make([]net.Conn, *devices), online}
	t.Logf("%d devices with a broker.memory of %d MiB; the limit on open files lets %d stay connected", len(f.conns), f.memory>>20, f.online)
	t.Cleanup(f.disconnect)

	f.measure("retain", f.retainSettings)
	f.measure("connect", func() { f.connect(false) })
	old, before := f.master(), f.processorTimes()
	w := f.watchQueue()
	check(t, old.Kill())
	began := time.Now()
	f.disconnect()
	f.connect(true)
	t.Logf("reconnect: %v after the kill", time.Since(began).Round(time.Millisecond))
	f.leave()
	failover, other := w.stop()
	f.report(before)
	t.Logf("the other queue has paused for %v at the failover, and otherwise for at most %v", failover.Round(time.Millisecond), other.Round(time.Millisecond))
	if max(failover, other) >= maxPause {
		t.Errorf("want pauses below %v", maxPause)
	}
}

// A fleet is a cluster with its devices.
type fleet struct {
	*cluster
	conns  []net.Conn // by device
	online int        // the devices from this number on disconnect when they have finished
}

func retained(topic string) []byte {
	return (&mqtt.Publish{Topic: topic, QoS: 1, ID: 1, Retain: true, Payload: []byte(topic)}).Append(nil, mqtt.V5)
}

func settingsOf(device int) string { return fmt.Sprintf("dev/%d/in/settings", device) }

// retainSettings publishes the retained message that each device receives when it subscribes.
func (f *fleet) retainSettings() {
	const publishers = 100
	address := f.master().MQTT
	f.inParallel(publishers, publishers, func(p int) error {
		return f.inSession(address, fmt.Sprint("publisher", p), func(c *mqttClient) (err error) {
			for i := p; i < len(f.conns) && err == nil; i += publishers {
				err = c.ask(retained(settingsOf(i)))
			}
			return err
		})
	})
}

// connect connects all devices. resumes means that their sessions must exist.
func (f *fleet) connect(resumes bool) {
	address := f.master().MQTT
	f.inParallel(len(f.conns), connecting, func(i int) error {
		from := &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i%250))} // one address has too few ports
		conn, err := (&net.Dialer{LocalAddr: from}).DialContext(f.ctx, "tcp", address)
		if err != nil {
			return err
		}
		f.conns[i] = conn
		defer context.AfterFunc(f.ctx, func() { conn.Close() })()
		if err = greet(conn, i, resumes); err == nil && i >= f.online {
			err = errors.Join(signOff(conn), conn.Close())
		}
		if err != nil {
			return fmt.Errorf("device %d: %w", i, err)
		}
		return nil
	})
}

// greet does what a device does on each connection: it subscribes, receives its settings and publishes its state.
func greet(conn net.Conn, device int, resumes bool) error {
	c := &mqttClient{conn, mqtt.NewReader(conn, 1<<20)}
	c.in.SetVersion(mqtt.V5)
	connect := &mqtt.Connect{Version: mqtt.V5, ClientID: fmt.Sprint("device", device), Properties: (&mqtt.Properties{SessionExpiry: 3600}).Set(mqtt.SessionExpiry),
		Will: &mqtt.Publish{Topic: fmt.Sprintf("dev/%d/out/lost", device)}}
	filter := fmt.Sprintf([]string{"dev/%d/in/#", "+/%d/in/+"}[device%2], device)
	subscribe := &mqtt.Subscribe{ID: 1, Filters: []mqtt.Filter{{Topic: filter, QoS: 1}}}
	if _, err := conn.Write(connect.Append(nil, mqtt.V5)); err != nil {
		return err
	}
	for published := false; ; {
		p, err := c.in.Read()
		if err != nil {
			return err
		}
		var answer []byte
		switch p := p.(type) {
		case *mqtt.Connack:
			if p.Code != mqtt.Success || p.Present != resumes {
				return fmt.Errorf("CONNACK %+v with %+v", p, p.Properties)
			}
			answer = subscribe.Append(nil, mqtt.V5)
		case *mqtt.Suback:
			if p.Codes[0] != 1 {
				return fmt.Errorf("SUBACK %+v with %+v", p, p.Properties)
			}
		case *mqtt.Publish:
			if string(p.Payload) != settingsOf(device) {
				return fmt.Errorf("received %q", p.Payload)
			}
			if answer = (&mqtt.Ack{Kind: mqtt.TypePuback, ID: p.ID}).Append(nil, mqtt.V5); !published {
				answer, published = append(answer, retained(fmt.Sprintf("dev/%d/out/state", device))...), true
			}
		case *mqtt.Ack:
			if p.Code >= 0x80 {
				return fmt.Errorf("PUBACK %+v with %+v", p, p.Properties)
			}
			return nil
		default:
			return fmt.Errorf("received %+v", p)
		}
		if _, err := conn.Write(answer); err != nil {
			return err
		}
	}
}

// disconnect closes the connections without a DISCONNECT.
func (f *fleet) disconnect() {
	for i, conn := range f.conns {
		if conn != nil {
			_, _ = conn.(*net.TCPConn).SetLinger(0), conn.Close() // it may be closed already
			f.conns[i] = nil
		}
	}
}

// leave disconnects the devices, and waits until the master has closed their sockets.
func (f *fleet) leave() {
	master, began := f.processes()[0], time.Now()
	f.disconnect()
	master.until("the devices have left", func() bool {
		open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", master.pid))
		check(f.t, err)
		return len(open) < connecting
	})
	f.t.Logf("disconnect: %v; the following figures include the reconnect and the other queue", time.Since(began).Round(time.Millisecond))
}

// A queueWatch sends persistent messages through a queue, one at a time, and records the pauses between their deliveries.
type queueWatch struct {
	cancel          context.CancelFunc
	wg              sync.WaitGroup
	last            time.Time
	failover, other time.Duration // the longest pauses with and without a new connection
}

// watchQueue returns after the first delivery.
func (f *fleet) watchQueue() *queueWatch {
	ctx, cancel := context.WithCancel(f.ctx)
	w, started := &queueWatch{cancel: cancel}, make(chan struct{})
	begin := sync.OnceFunc(func() { close(started) })
	w.wg.Go(func() {
		defer begin()
		for tick, i := time.Tick(10*time.Millisecond), 0; ctx.Err() == nil; i++ {
			w.exchange(ctx, f.Nodes[i%len(f.Nodes)], begin)
			<-tick
		}
		w.other = max(w.other, time.Since(w.last))
	})
	f.t.Cleanup(func() { w.stop() })
	<-started
	return w
}

// exchange uses a node until it fails, which a slave does at once.
func (w *queueWatch) exchange(ctx context.Context, n *proc.Node, delivered func()) {
	conn, err := net.Dial("tcp", n.Stomp)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	c := &stompClient{conn, bufio.NewReader(conn)}
	if c.ask("CONNECT", "accept-version:1.2", "host:b") != nil || c.ask("SUBSCRIBE", "id:1", "destination:/queue/other") != nil {
		return
	}
	for tick, longest := time.Tick(10*time.Millisecond), &w.failover; ; <-tick {
		_, sent := fmt.Fprint(conn, "SEND\ndestination:/queue/other\npersistent:true\n\n\x00")
		frame, err := c.in.ReadString(0)
		if sent != nil || err != nil || strings.HasPrefix(strings.TrimSpace(frame), "ERROR") {
			return
		}
		if !w.last.IsZero() {
			*longest = max(*longest, time.Since(w.last))
		}
		w.last, longest = time.Now(), &w.other
		delivered()
	}
}

func (w *queueWatch) stop() (failover, other time.Duration) {
	w.cancel()
	w.wg.Wait()
	return w.failover, w.other
}
