//go:build linux

package limits

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

const (
	subscribers = 100
	largest     = 99 << 20 // just below the limits for a message and for its inflated body
)

var oneTopic = &openwire.Destination{Kind: openwire.TypeTopic, Name: "t"}

// TestLargeMessages checks that expanding, converting, browsing and receiving messages keeps a node within
// one and a half times broker.memory.
func TestLargeMessages(t *testing.T) {
	for name, run := range map[string]func(*node){
		"beyond the inflation limit": func(n *node) { n.fanOut(n.compressed(text("a", 2*largest)), 100<<10, stompReceiver) },
		"within the inflation limit": func(n *node) { n.fanOut(n.compressed(text("😀", largest)), largest, stompReceiver, mqttReceiver) },
		"compressed to all protocols": func(n *node) {
			n.fanOut(n.compressed(text("a", 20<<20)), 20<<20, stompReceiver, mqttReceiver, amqpReceiver)
		},
		"plain to all protocols": func(n *node) {
			n.fanOut(text("😀", 10<<20), 10<<20, stompReceiver, mqttReceiver, amqpReceiver, openWireReceiver)
		},
		"map as text":        func(n *node) { n.fanOut(n.compressed(n.wideMap()), 1<<20, stompReceiver, mqttReceiver) },
		"different messages": differentMessages,
		"browsers":           browsers,
		"monitors":           monitors,
		"senders":            senders,
	} {
		t.Run(name, func(t *testing.T) {
			n := start(t)
			run(n)
			peak := n.peakMemory()
			if t.Logf("| %s | %d MB |", name, peak>>20); peak > limits.BaseMemory*3/2 {
				t.Error("want at most 1.5 times broker.memory")
			}
		})
	}
}

// text returns a message of size bytes, most of which JSON must escape.
func text(start string, size int) *openwire.Message {
	body := bytes.Repeat([]byte("<"), size)
	copy(body, start)
	return &openwire.Message{Kind: openwire.TypeTextMessage, Content: openwire.AppendText(make([]byte, 0, size+16), body)}
}

func (n *node) wideMap() *openwire.Message {
	entries := make([]openwire.Property, 200_000)
	for i := range entries {
		entries[i].Name = fmt.Sprint(i)
	}
	content, err := openwire.AppendMap(nil, entries)
	check(n.t, err)
	return &openwire.Message{Kind: openwire.TypeMapMessage, Content: content}
}

func (n *node) compressed(m *openwire.Message) *openwire.Message {
	content, err := openwire.Deflate(m.Kind, m.Content)
	check(n.t, err)
	return &openwire.Message{Kind: m.Kind, Content: content, Compressed: true}
}

func (n *node) publish(to *openwire.Destination, m *openwire.Message, count int64) {
	p := n.openWire()
	for i := range count {
		m.ProducerID, m.Destination, m.Persistent = p.Producer(1), to, true
		m.MessageID = &openwire.MessageID{ProducerID: m.ProducerID, ProducerSequenceID: i + 1}
		check(n.t, p.Ask(n.t.Context(), m))
	}
}

// A receiver subscribes to oneTopic. Its result waits until size bytes of a message have arrived.
type receiver func(n *node) func(size int) error

// fanOut sends a message to subscribers that read it one after another.
func (n *node) fanOut(m *openwire.Message, size int, kinds ...receiver) {
	var all [subscribers]func(int) error
	for i := range all {
		all[i] = kinds[i%len(kinds)](n)
	}
	n.publish(oneTopic, m, 1)
	n.together(len(kinds), func(kind int) error {
		for i := kind; i < len(all); i += len(kinds) {
			if err := all[i](size); err != nil {
				return err
			}
		}
		return nil
	})
}

func (n *node) together(count int, f func(i int) error) {
	var all sync.WaitGroup
	for i := range count {
		all.Go(func() {
			if err := f(i); err != nil {
				n.t.Error(err)
			}
		})
	}
	all.Wait()
}

func discard(r io.Reader, size int) error {
	_, err := bufio.NewReaderSize(r, 256<<10).Discard(size)
	return err
}

func atLeast(got, want int) error {
	if got < want {
		return fmt.Errorf("received %d bytes, want %d", got, want)
	}
	return nil
}

func (n *node) stompSubscriber(headers ...string) func(int) error {
	c := n.stomp()
	check(n.t, c.ask("SUBSCRIBE", append(headers, "id:1")...))
	return func(size int) error { return discard(c.in, size) }
}

func stompReceiver(n *node) func(int) error {
	return n.stompSubscriber("destination:/topic/t", "transformation:jms-map-xml")
}

func mqttReceiver(n *node) func(int) error {
	c := n.mqtt(false)
	check(n.t, c.subscribe(0, "t"))
	return func(size int) error { return discard(c.conn, size) }
}

func amqpReceiver(n *node) func(int) error {
	link, err := n.amqpSession(n.amqp()).NewReceiver(n.t.Context(), "topic://t", new(amqp.ReceiverOptions))
	check(n.t, err)
	return func(size int) error {
		m, err := link.Receive(n.t.Context(), nil)
		if err != nil {
			return err
		}
		body, _ := m.Value.(string)
		return atLeast(len(body), size)
	}
}

func openWireReceiver(n *node) func(int) error {
	sizes := make(chan int, 1)
	p, err := peer.Open(n.t.Context(), n.dial(), peer.Options{Handle: func(d openwire.Data) {
		if d, ok := d.(*openwire.MessageDispatch); ok {
			sizes <- len(d.Message.Content)
		}
	}})
	check(n.t, err)
	check(n.t, p.Ask(n.t.Context(), &openwire.ConsumerInfo{ConsumerID: p.Consumer(1), Destination: oneTopic, PrefetchSize: 1}))
	return func(size int) error {
		select {
		case got := <-sizes:
			return atLeast(got, size)
		case <-p.Over():
			return p.Err()
		}
	}
}

func differentMessages(n *node) {
	var all [10]func(int) error
	for i := range all {
		all[i] = n.stompSubscriber("destination:/queue/"+oneQueue.Name, "ack:client", "activemq.prefetchSize:1")
	}
	n.publish(oneQueue, n.compressed(text("😀", largest)), int64(len(all)))
	n.together(len(all), func(i int) error { return all[i](largest) })
}

func browsers(n *node) {
	const size, messages = 30 << 20, 20
	for i := range messages {
		m := text(fmt.Sprint(i), size)
		m.JMSType = fmt.Sprint(i)
		n.publish(oneQueue, m, 1)
	}
	var all [subscribers]*stompClient
	for i := range all {
		all[i] = n.stomp()
		_, err := fmt.Fprintf(all[i].conn, "SUBSCRIBE\nid:1\ndestination:/queue/%s\nbrowser:true\nselector:JMSType='%d'\n\n\x00", oneQueue.Name, i%messages)
		check(n.t, err)
	}
	n.awaitIdle()
	n.together(len(all), func(i int) error { return discard(all[i].in, size) })
}

func monitors(n *node) {
	n.publish(oneQueue, n.compressed(text("😀", largest)), 8)
	n.publish(&openwire.Destination{Kind: openwire.TypeQueue, Name: "maps"}, n.compressed(n.wideMap()), 20)
	list := "/api/v1/queues/" + oneQueue.Name + "/messages"
	first, err := n.request(list+"?limit=1", "")
	check(n.t, err)
	const jolokia = "/api/jolokia/exec/org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=%s/browse()"
	paths := []string{
		list + "?text=%3C", list + "/" + regexp.MustCompile(`"place":"(.*?)"`).FindStringSubmatch(first)[1], "/api/v1/queues/maps/messages",
		fmt.Sprintf(jolokia, oneQueue.Name), fmt.Sprintf(jolokia, "maps"),
	}
	get := func(path string) error {
		res, err := http.Get("http://admin:admin@" + n.web + path)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		size, err := io.Copy(io.Discard, res.Body)
		if err != nil || res.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: status %d, error %v", path, res.StatusCode, err)
		}
		if strings.Contains(path, "?text=") { // a search ends its page after some time, so a busy node returns fewer messages
			return atLeast(int(size), 1000)
		}
		return atLeast(int(size), 5000) // more than any error of Jolokia
	}
	n.together(3*len(paths), func(i int) error { return get(paths[i%len(paths)]) })
	n.together(8, func(int) error { return get("/api/message/" + oneQueue.Name + "?type=queue") })
}

func senders(n *node) {
	body := strings.Repeat("a", largest)
	frame := fmt.Appendf(nil, "SEND\ndestination:/queue/q\npersistent:true\ncontent-length:%d\n\n%s\x00", largest, body)
	packet := (&mqtt.Publish{QoS: 1, ID: 1, Topic: "t", Payload: []byte(body)}).Append(nil, mqtt.V5)
	var all []func() error
	for range 10 {
		s, m := n.stomp(), n.mqtt(false)
		all = append(all, func() error { return m.ask(packet) }, func() error {
			if _, err := s.conn.Write(frame); err != nil {
				return err
			}
			return s.ask("SEND", "destination:/queue/q")
		})
	}
	n.together(len(all), func(i int) error { return all[i]() })
}
