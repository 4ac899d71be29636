package api

import (
	"errors"
	"fmt"
	"math"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

// MaxBatch is the number of messages that one request can send. Duplicate detection remembers more than that.
const MaxBatch = 1000

const maxProducerName = 100 // bytes

var batchParameters = []parameter{
	{"producer", "string", "A unique name for a series of batches. It makes a batch safe to repeat, because the broker drops a message whose number it has stored."},
	{"first", "integer", "The number of the batch's first message in that series, from 1."},
	{"timeToLiveMillis", "integer", "Replaces the expiry of every message. With 0, no message expires."},
}

var batchRoutes = []route{
	{"POST", "/queues/{name}/batch", "send up to 1,000 messages to a queue, in order", model.Operator, batchParameters, []NewMessage{}, SentBatch{}, sendBatch},
	{"POST", "/topics/{name}/batch", "send up to 1,000 messages to a topic, in order", model.Operator, batchParameters, []NewMessage{}, SentBatch{}, sendBatch},
}

// MaxMessageJSON returns the limit for a request with messages, given that for one body. Base64 adds a third.
func MaxMessageJSON(body int) int { return body + body/2 }

// readMessages decodes a request body with messages.
func (c *call) readMessages(v any) (*master.Scope, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	return b, c.readWith(model.LimitMessages, messagejson.UnmarshalAtMost(MaxBatch), int64(MaxMessageJSON(int(b.Budget().LargestMessage()))), v)
}

// decode returns a message for the request's destination.
func (c *call) decode(b *master.Scope, n *NewMessage) (*message.Message, error) {
	m, err := n.Decode(c.s.Now(), c.s.UserID(c.Context(), b))
	if errors.Is(err, model.ErrBad) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w: %w", model.ErrBad, err)
	}
	m.Destination = c.destination()
	return m, nil
}

func send(c *call) (any, error) {
	var n NewMessage
	b, err := c.readMessages(&n)
	if err != nil {
		return nil, err
	}
	m, err := c.decode(b, &n)
	if err != nil {
		return nil, err
	}
	id, err := c.s.Send(c.Context(), m)
	return Sent{id}, err
}

func sendBatch(c *call) (any, error) {
	batch, ttl, err := c.batchQuery()
	if err != nil {
		return nil, err
	}
	var all []NewMessage
	b, err := c.readMessages(&all)
	if err != nil {
		return nil, err
	}
	var invalid error
	for i := range all {
		if ttl != nil {
			all[i].TimeToLive = ttl
		}
		var m *message.Message
		if m, invalid = c.decode(b, &all[i]); invalid != nil {
			break
		}
		batch.Messages = append(batch.Messages, m)
	}
	sent, err := c.s.SendBatch(c.Context(), batch)
	if err == nil {
		err = invalid
	}
	return SentBatch{sent}, err
}

// batchQuery parses the parameters of a batch. ttl is nil if the messages keep their expiry.
func (c *call) batchQuery() (batch master.Batch, ttl *int64, err error) {
	first, err := c.number("first", math.MaxInt)
	if err != nil {
		return batch, nil, err
	}
	batch = master.Batch{To: c.destination(), Producer: c.FormValue("producer"), First: uint64(first)}
	if len(batch.Producer) > maxProducerName || (batch.Producer == "") != (first == 0) {
		return batch, nil, fmt.Errorf("%w: the parameters producer, with at most %d bytes, and first, from 1, need each other", model.ErrBad, maxProducerName)
	}
	if c.FormValue("timeToLiveMillis") == "" {
		return batch, nil, nil
	}
	millis, err := c.number("timeToLiveMillis", 1<<53)
	return batch, new(int64(millis)), err
}
