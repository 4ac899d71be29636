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

// goClients is a broker that is measured with Quorate's Go client, over STOMP or OpenWire. Comparing
// the two shows the overhead of each protocol.
type goClients struct {
	broker
	protocol protocol
}

func (g *goClients) Name() string {
	if g.protocol == openWire {
		return g.broker.Name() + ", OpenWire"
	}
	return g.broker.Name() + ", STOMP"
}

func (g *goClients) dial(opt client.Options) (*client.Client, error) {
	return dialClient(g.protocol, g.addresses(g.protocol), opt)
}

func (g *goClients) Transactional() (*client.Client, error) { return g.dial(client.Options{}) }

// dialClient connects Quorate's Go client to the first address that accepts the connection.
func dialClient(p protocol, addrs []string, opt client.Options) (*client.Client, error) {
	urls := make([]string, len(addrs))
	for i, a := range addrs {
		urls[i] = p.uri(a)
	}
	opt.TLS = clientTLS
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	return client.Dial(ctx, "failover:("+strings.Join(urls, ",")+")?randomize=false", opt)
}

func (g *goClients) Producer(to []destination, window, size int) (producer, error) {
	c, err := g.dial(client.Options{Window: window})
	return &clientProducer{c, to, newBodies(size), make(chan struct{}, window)}, err
}

func (g *goClients) Consumer(queues []string, prefetch int) (consumer, error) {
	to := make([]string, len(queues))
	for i, q := range queues {
		to[i] = queue(q).stomp()
	}
	return g.subscribe(client.Options{}, to, client.Spec{Prefetch: prefetch})
}

func (g *goClients) Subscriber(topic, name string, prefetch int) (consumer, error) {
	return g.subscribe(client.Options{ClientID: name}, []string{"/topic/" + topic}, client.Spec{Prefetch: prefetch, Durable: name})
}

func (g *goClients) subscribe(opt client.Options, to []string, spec client.Spec) (consumer, error) {
	c, err := g.dial(opt)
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
		err := p.c.SendAsync(context.Background(), &client.Message{Destination: p.to[i%len(p.to)].stomp(), Body: p.bodies.next(now)}, func(err error) {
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
