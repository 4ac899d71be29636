package openwire

import (
	"net/url"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// destinationTypes maps the broker's destination kinds to OpenWire types.
var destinationTypes = [...]wire.Type{message.Queue: wire.TypeQueue, message.Topic: wire.TypeTopic, message.TempQueue: wire.TypeTempQueue, message.TempTopic: wire.TypeTempTopic}

// fromDestination converts an OpenWire destination to a broker destination. nil becomes the zero
// value.
func fromDestination(d *wire.Destination) message.Destination {
	if d == nil {
		return message.Destination{}
	}
	for kind, t := range destinationTypes {
		if t == d.Kind && kind != 0 {
			return message.Destination{Kind: message.Kind(kind), Name: d.Name}
		}
	}
	return message.Destination{}
}

// toDestination is the inverse of fromDestination.
func toDestination(d message.Destination) *wire.Destination {
	if d.IsZero() {
		return nil
	}
	return &wire.Destination{Kind: destinationTypes[d.Kind], Name: d.Name}
}

// toReplyDestination is toDestination, but returns nil for an undecodable name.
func toReplyDestination(d message.Destination) *wire.Destination {
	if w := toDestination(d); !w.Undecodable() {
		return w
	}
	return nil
}

// escape makes the name of d decodable, in place. Quorate's own programs need the exact name.
func (o *outgoing) escape(d *wire.Destination) *wire.Destination {
	if !o.quorateClient && d.Undecodable() {
		d.Name = url.QueryEscape(d.Name)
	}
	return d
}

// escapeAdvisory applies escape to the result of advisoryStructure.
func (o *outgoing) escapeAdvisory(about wire.Data) wire.Data {
	switch about := about.(type) {
	case *wire.DestinationInfo:
		o.escape(about.Destination)
	case *wire.ConsumerInfo:
		o.escape(about.Destination)
	case *wire.ProducerInfo:
		o.escape(about.Destination)
	case *wire.Message:
		o.escape(about.Destination)
	}
	return about
}

// addProducerWithDestination is like addProducer, but first creates the destination of a new
// producer.
func (c *connection) addProducerWithDestination(l *sessionQueue, info *wire.ProducerInfo) (err error) {
	if _, known := c.producer(info.ProducerID); !known && info.ProducerID != nil && info.Destination != nil {
		c.blocking(l, func() { err = l.conn.CreateForProducer(fromDestination(info.Destination)) })
	}
	if err != nil {
		return err
	}
	return c.addProducer(l, info)
}

// destination creates or deletes a destination.
func (c *connection) destination(l *sessionQueue, r request, info *wire.DestinationInfo) {
	if info.Destination == nil {
		c.answer(r, invalid("DestinationInfo has no destination"))
		return
	}
	d := fromDestination(info.Destination)
	switch {
	case info.OperationType != wire.AddDestination && info.OperationType != wire.RemoveDestination:
		c.answer(r, invalid("unknown DestinationInfo operation %d", info.OperationType))
	case d.Kind.IsTemp() && info.OperationType == wire.AddDestination:
		var owner int64
		if c.out.outgoing.negotiated {
			owner = info.OwnerKey()
		}
		c.answer(r, c.bc.MirrorTemp(d, formatPath(info.BrokerPath), owner)) // a client has no path
	case d.Kind.IsTemp():
		// The C++ client deletes its temporary destinations at close, without removing their consumers first.
		c.answer(r, c.bc.ForceDeleteTemp(d))
	case info.OperationType == wire.AddDestination:
		var err error
		c.blocking(l, func() { err = l.conn.Create(d) })
		c.answer(r, err)
	default:
		c.blocking(l, func() { l.conn.Delete(d, c.callback(r)) })
	}
}
