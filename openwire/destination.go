package openwire

import (
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// kinds are those of the protocol, by the broker's.
var kinds = [...]wire.Type{message.Queue: wire.TypeQueue, message.Topic: wire.TypeTopic, message.TempQueue: wire.TypeTempQueue, message.TempTopic: wire.TypeTempTopic}

// from turns a client's destination into the broker's. nil is none.
func from(d *wire.Destination) message.Destination {
	if d == nil {
		return message.Destination{}
	}
	for kind, t := range kinds {
		if t == d.Kind && kind != 0 {
			return message.Destination{Kind: message.Kind(kind), Name: d.Name}
		}
	}
	return message.Destination{}
}

// to is the opposite of from.
func to(d message.Destination) *wire.Destination {
	if d.IsZero() {
		return nil
	}
	return &wire.Destination{Kind: kinds[d.Kind], Name: d.Name}
}

// addProducerWithDestination is addProducer that first creates the destination of a new producer.
func (c *conversation) addProducerWithDestination(l *line, info *wire.ProducerInfo) (err error) {
	if _, known := c.producer(info.ProducerID); !known && info.ProducerID != nil && info.Destination != nil {
		c.blocking(l, func() { err = l.conn.CreateForProducer(from(info.Destination)) })
	}
	if err != nil {
		return err
	}
	return c.addProducer(l, info)
}

// destination creates or deletes a destination.
func (c *conversation) destination(l *line, r request, info *wire.DestinationInfo) {
	if info.Destination == nil {
		c.answer(r, invalid("a DestinationInfo without a destination"))
		return
	}
	d := from(info.Destination)
	switch {
	case d.Kind.IsTemp() && info.OperationType == wire.AddDestination:
		_, err := c.bc.TempDestination(d.Kind, d.Name)
		c.answer(r, err)
	case d.Kind.IsTemp():
		// The C++ client deletes its temporary destinations at close, without removing their consumers first.
		c.answer(r, c.bc.ForceDeleteTemp(d))
	case info.OperationType == wire.AddDestination:
		var err error
		c.blocking(l, func() { err = l.conn.Create(d) })
		c.answer(r, err)
	default:
		c.blocking(l, func() { l.conn.Delete(d, c.settle(r)) })
	}
}
