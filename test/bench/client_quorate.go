package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/client"
)

// quorateClient is Quorate measured with its own Go client, over STOMP or OpenWire. Comparing the
// two shows the overhead of each protocol.
type quorateClient struct {
	quorate
	openWire bool
}

func (o *quorateClient) Name() string {
	if o.openWire {
		return "Quorate, OpenWire"
	}
	return "Quorate, STOMP"
}

// dial connects to whichever node is the master.
func (o *quorateClient) dial(opt client.Options) (*client.Client, error) {
	if o.openWire {
		return dialClient("tcp", o.openwire, opt)
	}
	return dialClient("stomp", o.stomp, opt)
}

func (o *quorateClient) Producer(to []destination, window, size int) (producer, error) {
	return clientDialer(o.dial).producer(to, window, size)
}

func (o *quorateClient) Consumer(queues []string, prefetch int) (consumer, error) {
	return clientDialer(o.dial).consumer(queues, prefetch)
}

func (o *quorateClient) Subscriber(topic, name string, prefetch int) (consumer, error) {
	return clientDialer(o.dial).subscriber(topic, name, prefetch)
}

func (o *quorateClient) Transactional() (*client.Client, error) { return o.dial(client.Options{}) }

// activemqOpenWire is ActiveMQ measured with Quorate's Go client over OpenWire.
type activemqOpenWire struct{ activemq }

func (a *activemqOpenWire) Name() string { return "ActiveMQ, one node, OpenWire" }

func (a *activemqOpenWire) dial(opt client.Options) (*client.Client, error) {
	return dialClient("tcp", []string{a.openwire}, opt)
}

func (a *activemqOpenWire) Producer(to []destination, window, size int) (producer, error) {
	return clientDialer(a.dial).producer(to, window, size)
}

func (a *activemqOpenWire) Consumer(queues []string, prefetch int) (consumer, error) {
	return clientDialer(a.dial).consumer(queues, prefetch)
}

func (a *activemqOpenWire) Subscriber(topic, name string, prefetch int) (consumer, error) {
	return clientDialer(a.dial).subscriber(topic, name, prefetch)
}

func (a *activemqOpenWire) Transactional() (*client.Client, error) { return a.dial(client.Options{}) }

// dialClient connects Quorate's Go client to the first address that accepts the connection.
func dialClient(scheme string, addrs []string, opt client.Options) (*client.Client, error) {
	urls := make([]string, len(addrs))
	for i, a := range addrs {
		urls[i] = scheme + "://" + a
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	return client.Dial(ctx, "failover:("+strings.Join(urls, ",")+")", opt)
}

// A clientDialer creates producers and consumers that use Quorate's Go client.
type clientDialer func(client.Options) (*client.Client, error)

func (dial clientDialer) producer(to []destination, window, size int) (producer, error) {
	c, err := dial(client.Options{Window: window})
	return &clientProducer{c, to, newBodies(size), make(chan struct{}, window)}, err
}

func (dial clientDialer) consumer(queues []string, prefetch int) (consumer, error) {
	to := make([]string, len(queues))
	for i, q := range queues {
		to[i] = queue(q).stomp()
	}
	return dial.subscribe(client.Options{}, to, client.Spec{Prefetch: prefetch})
}

func (dial clientDialer) subscriber(topic, name string, prefetch int) (consumer, error) {
	return dial.subscribe(client.Options{ClientID: name}, []string{"/topic/" + topic}, client.Spec{Prefetch: prefetch, Durable: name})
}

func (dial clientDialer) subscribe(opt client.Options, to []string, spec client.Spec) (consumer, error) {
	c, err := dial(opt)
	if err != nil {
		return nil, err
	}
	k := &clientConsumer{Client: c}
	for _, spec.Destination = range to {
		s, err := c.Subscribe(context.Background(), spec)
		if err != nil {
			c.Close()
			return nil, fmt.Errorf("subscribe to %s: %w", spec.Destination, err)
		}
		k.subs = append(k.subs, s)
	}
	return k, nil
}

type clientProducer struct {
	c      *client.Client
	to     []destination
	bodies *bodies
	slots  chan struct{} // holds one element per unconfirmed message
}

func (p *clientProducer) Close() { p.c.Close() }

func (p *clientProducer) Send(q *quota, lat *latencies) error {
	var open sync.WaitGroup
	var mu sync.Mutex
	var ds []time.Duration
	var failed error
	for i := 0; ; i++ {
		p.slots <- struct{}{} // so that the latency excludes the wait for the window, as for the other clients
		now, ok := q.take()
		if !ok {
			<-p.slots
			break
		}
		open.Add(1)
		err := p.c.SendAsync(context.Background(), &client.Message{Destination: p.to[i%len(p.to)].stomp(), Persistent: true, Body: p.bodies.next(now)}, func(err error) {
			mu.Lock()
			defer mu.Unlock()
			defer open.Done()
			failed = errors.Join(failed, err)
			ds = append(ds, time.Since(now))
			<-p.slots
		})
		if err != nil {
			return err
		}
	}
	open.Wait()
	lat.add(ds)
	return failed
}

type clientConsumer struct {
	*client.Client
	subs []*client.Subscription
}

func (k *clientConsumer) Close() { k.Client.Close() }

// Receive acknowledges messages from all subscriptions until the tally is complete. It then
// disconnects cleanly, which waits until the broker has processed all earlier requests.
func (k *clientConsumer) Receive(t *tally, lat *latencies) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		<-t.done
		cancel()
	}()
	err := parallel(len(k.subs), func(i int) error {
		err := receiveAll(ctx, k.subs[i], t, lat)
		if err != nil {
			t.end()
		}
		return err
	})
	return errors.Join(err, k.Client.Close())
}

func receiveAll(ctx context.Context, s *client.Subscription, t *tally, lat *latencies) error {
	var ds []time.Duration
	defer func() { lat.add(ds) }()
	for {
		d, err := s.Receive(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		sent := stampOf(d.Body)
		ds = sent.appendAge(ds)
		if err := d.AckAsync(nil); err != nil {
			return err
		}
		t.add(sent)
	}
}
