//go:build linux

package limits

import (
	"bytes"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/codec/stomp"
)

var containerFrame = int(limits.LargestFrame(limits.DefaultMemory(memoryCap), memoryCap))

// TestContainer runs a node with default settings under a limit of memoryCap. The node gets backlogs in 20,000 queues, a
// consumer for each, and the largest messages that it accepts. It is then killed, and all clients return at once.
func TestContainer(t *testing.T) {
	const queues, depth, clients, large = 20_000, 4, 1000, 6
	n := startConfined(t)
	body := bytes.Repeat([]byte("x"), 8000)
	n.together(4, func(part int) error {
		c := n.stomp()
		for q := part; q < queues; q += 4 {
			if err := c.send(fmt.Sprint("/queue/q.", q), body, depth); err != nil {
				return err
			}
		}
		return nil
	})
	n.reportPeak("backlogs")

	// attach gives each queue a consumer with a prefetch of 1, and then reads and acknowledges count messages of each.
	attach := func(count int) {
		all := make([]*stompClient, clients)
		for i := range all {
			all[i] = n.stomp()
		}
		n.together(clients, func(i int) error {
			for q := i; q < queues; q += clients {
				if err := all[i].subscribe(fmt.Sprint("/queue/q.", q), 1); err != nil {
					return err
				}
			}
			return all[i].take(count*queues/clients, len(body))
		})
	}
	attach(1)
	n.reportPeak("consumers")

	size := containerFrame
	if err := n.stomp().ask("SEND", "destination:/queue/large", fmt.Sprint("content-length:", size+1)); err == nil || !strings.Contains(err.Error(), strconv.Itoa(size)) {
		t.Errorf("a message of more than %d bytes got %v", size, err)
	}
	sendLarge := func(i int) error {
		return n.stomp().send(fmt.Sprint("/queue/large.", i), bytes.Repeat([]byte{byte('a' + i)}, size), 2)
	}
	takeLarge := func(i int) error {
		c := n.stomp()
		if err := c.subscribe(fmt.Sprint("/queue/large.", i), 1); err != nil {
			return err
		}
		return c.take(2, size)
	}
	n.together(large, sendLarge)
	n.reportPeak("largest messages")

	n.restart()
	n.together(1+large, func(i int) error {
		if i < large {
			return takeLarge(i)
		}
		attach(depth - 2)
		return nil
	})
	n.reportPeak("restart")
}

// send sends count persistent messages, and waits for the receipt of the last one.
func (c *stompClient) send(to string, body []byte, count int) error {
	for i := range count {
		receipt := ""
		if i == count-1 {
			receipt = "receipt:r\n"
		}
		if _, err := fmt.Fprintf(c.conn, "SEND\ndestination:%s\npersistent:true\n%scontent-length:%d\n\n%s\x00", to, receipt, len(body), body); err != nil {
			return err
		}
	}
	answer, err := c.in.ReadString(0)
	if err == nil && !strings.Contains(answer, "RECEIPT") {
		return fmt.Errorf("send to %s: %s", to, answer)
	}
	return err
}

func (c *stompClient) subscribe(to string, prefetch int) error {
	_, err := fmt.Fprintf(c.conn, "SUBSCRIBE\nid:%s\ndestination:%[1]s\nack:client-individual\nactivemq.prefetchSize:%d\n\n\x00", to, prefetch)
	return err
}

// take receives and acknowledges count messages of size bytes.
func (c *stompClient) take(count, size int) error {
	r := stomp.NewReader(c.in)
	for range count {
		f, err := r.Read()
		if err != nil {
			return err
		}
		if f.Command != stomp.Message || len(f.Body) != size {
			return fmt.Errorf("received %s %v with %d bytes", f.Command, f.Headers, len(f.Body))
		}
		if _, err := io.WriteString(c.conn, "ACK\nid:"+f.Value("ack")+"\n\n\x00"); err != nil {
			return err
		}
	}
	return nil
}

func (n *node) reportPeak(step string) {
	peak := n.peakMemory()
	if n.t.Logf("| %s | %d MiB |", step, peak>>20); peak > memoryCap {
		n.t.Errorf("want at most %d MiB", memoryCap>>20)
	}
}

// startConfined starts a node with default settings in a control group with a memory limit of memoryCap.
func startConfined(t *testing.T) *node {
	group := newControlGroup(t, memoryCap)
	return startWith(t, func(args []string) []string { return append(group.prefix(), args...) }, "")
}
