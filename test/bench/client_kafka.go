package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quorate/quorate/client"
)

// A kafkaProducer sends its whole window as one batch, because Kafka's work depends on the number of
// batches, and a node processes only one request of a connection at a time.
type kafkaProducer struct {
	*kgo.Client
	topics []string
	bodies []*bodies // one for each message of the window, because the client keeps a body until its confirmation
}

// Producer returns a producer that has sent an empty record to each topic. The client connects only when
// it first sends, and that must not be measured.
func (k *kafka) Producer(to []destination, window, size int) (producer, error) {
	ctx, cancel := context.WithTimeout(context.Background(), kafkaTimeout)
	defer cancel()
	p := &kafkaProducer{}
	var empty []*kgo.Record
	for _, d := range to {
		topic, err := k.topic(ctx, d.name)
		if err != nil {
			return nil, err
		}
		p.topics, empty = append(p.topics, topic), append(empty, &kgo.Record{Topic: topic})
	}
	for range window {
		p.bodies = append(p.bodies, newBodies(size))
	}
	var err error
	p.Client, err = k.dial(kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerBatchMaxBytes(kafkaBatchSize),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1),
		kgo.RecordDeliveryTimeout(kafkaTimeout), kgo.AllowIdempotentProduceCancellation())
	if err != nil {
		return nil, err
	}
	if err := p.ProduceSync(ctx, empty...).FirstErr(); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

func (p *kafkaProducer) Send(q *quota, lat *latencies) error {
	var ds []time.Duration
	var batch []*kgo.Record
	for {
		batch = batch[:0]
		for _, body := range p.bodies {
			now, ok := q.take()
			if !ok {
				break
			}
			batch = append(batch, &kgo.Record{Topic: p.topics[(len(ds)+len(batch))%len(p.topics)], Value: body.next(now)})
			if q.ahead() {
				break
			}
		}
		if len(batch) == 0 {
			lat.add(ds)
			return nil
		}
		// ProduceSync sends at once, and does not wait for the client's linger time.
		if err := p.ProduceSync(context.Background(), batch...).FirstErr(); err != nil {
			return err
		}
		for _, r := range batch {
			ds = append(ds, time.Since(stampOf(r.Value).time()))
		}
	}
}

// A kafkaConsumer is a member of a share group.
type kafkaConsumer struct {
	*kgo.Client
	fetched kgo.Fetches
	refused chan error // holds the first error of an acknowledgement
}

// Consumer returns when the consumer has joined its group and has fetched the first records. It ignores the
// prefetch, because the client's default of 500 records for each fetch is larger.
func (k *kafka) Consumer(queues []string, _ int) (consumer, error) {
	if len(queues) != 1 {
		return nil, errNotOnKafka
	}
	ctx, cancel := context.WithTimeout(context.Background(), kafkaTimeout)
	defer cancel()
	topic, err := k.topic(ctx, queues[0])
	if err != nil {
		return nil, err
	}
	c := &kafkaConsumer{refused: make(chan error, 1)}
	// The last acknowledgements wait for a fetch that finds nothing, so such a fetch must end soon.
	c.Client, err = k.dial(kgo.ShareGroup(topic), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(20*time.Millisecond), kgo.ShareAckCallback(c.acknowledged))
	if err != nil {
		return nil, err
	}
	if c.fetched = c.PollFetches(ctx); c.fetched.Err() != nil {
		c.Close()
		return nil, fmt.Errorf("join the group %s: %w", topic, c.fetched.Err())
	}
	return c, nil
}

func (c *kafkaConsumer) acknowledged(_ *kgo.Client, results kgo.ShareAckResults) {
	if err := results.Error(); err != nil {
		select {
		case c.refused <- err:
		default:
		}
	}
}

func (c *kafkaConsumer) Receive(t *tally, lat *latencies) error {
	polling, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		<-t.done
		cancel()
	}()
	var ds []time.Duration
	for ; !errors.Is(c.fetched.Err(), context.Canceled); c.fetched = c.PollFetches(polling) {
		if err := c.fetched.Err(); err != nil {
			return err
		}
		for r := range c.fetched.RecordsAll() {
			r.Ack(kgo.AckAccept)
			if len(r.Value) > 0 { // Producer sends the empty records
				ds = stampOf(r.Value).appendAge(ds)
				t.add(stampOf(r.Value))
			}
		}
	}
	lat.add(ds)
	flushing, cancelFlush := context.WithTimeout(context.Background(), kafkaTimeout)
	defer cancelFlush()
	err := c.FlushAcks(flushing)
	if len(c.refused) > 0 {
		return fmt.Errorf("acknowledge: %w", <-c.refused)
	}
	return err
}

func (*kafka) Subscriber(string, string, int) (consumer, error) { return nil, errNotOnKafka }

func (*kafka) Transactional() (*client.Client, error) { return nil, errNotOnKafka }
