package openwire

import (
	"net/url"
	"strings"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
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

// toReplyDestination is toDestination for a name that the broker has not checked. It returns nil if the Java client
// cannot decode the name, because that would end each connection that receives the message.
func toReplyDestination(d message.Destination) *wire.Destination {
	names, options, _ := strings.Cut(d.Name, "?")
	if _, err := url.QueryUnescape(options); err != nil || strings.TrimSpace(names) == "" {
		return nil
	}
	for name := range strings.SplitSeq(names, ",") {
		if name != names && strings.HasSuffix(strings.TrimSpace(name), "://") {
			return nil
		}
	}
	return toDestination(d)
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
		c.blocking(l, func() { l.conn.Delete(d, c.callback(r)) })
	}
}
