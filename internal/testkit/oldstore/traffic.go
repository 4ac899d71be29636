package oldstore

import (
	"fmt"
	"strconv"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// Body returns the body of the message with the given number.
func Body(number int) string { return fmt.Sprintf("%-500d.", number) }

// Publish sends one message for each number from first up to but not including end. The number is
// the correlation id.
func (c *Client) Publish(to *wire.Destination, first, end int, properties ...wire.Property) {
	c.t.Helper()
	encoded, err := wire.AppendMap(nil, properties)
	if check(c.t, err); len(properties) == 0 {
		encoded = nil // ActiveMQ fails on an encoded null
	}
	for n := first; n < end; n++ {
		c.number++
		c.Must(&wire.Message{Kind: wire.TypeTextMessage, ProducerID: c.Producer(1), MessageID: &wire.MessageID{ProducerID: c.Producer(1), ProducerSequenceID: c.number},
			Destination: to, Persistent: true, Priority: 4, Timestamp: time.Now().UnixMilli(), CorrelationID: strconv.Itoa(n), Properties: encoded,
			Content: wire.AppendText(nil, []byte(Body(n)))})
	}
}

// Consume receives n messages, and waits until the broker has confirmed each acknowledgement.
func (c *Client) Consume(from *wire.Destination, n int) {
	c.t.Helper()
	c.number++
	info := &wire.ConsumerInfo{ConsumerID: c.Consumer(c.number), Destination: from, DispatchAsync: true}
	c.Must(info)
	for range n {
		d := c.pull(info, 0)
		c.Must(acknowledgement(d))
	}
	c.Must(&wire.RemoveInfo{ObjectID: info.ConsumerID})
}

func (c *Client) pull(info *wire.ConsumerInfo, timeout int64) *wire.MessageDispatch {
	c.t.Helper()
	c.Must(&wire.MessagePull{ConsumerID: info.ConsumerID, Destination: info.Destination, Timeout: timeout})
	select {
	case d := <-c.inbox:
		return d
	case <-time.After(time.Minute):
		c.t.Fatalf("no response to a pull from %s", info.Destination.Name)
		return nil
	}
}

func acknowledgement(d *wire.MessageDispatch) *wire.MessageAck {
	id := d.Message.MessageID
	return &wire.MessageAck{Destination: d.Destination, ConsumerID: d.ConsumerID, AckType: wire.AckIndividual, FirstMessageID: id, LastMessageID: id, MessageCount: 1}
}
