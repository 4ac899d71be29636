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

// decodable reports whether the Java client can decode a destination name. Any other name would end each connection
// that receives it.
func decodable(name string) bool {
	trim := func(s string) string { return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' }) } // as Java does
	names, options, _ := strings.Cut(name, "?")
	for option := range strings.SplitSeq(options, "&") {
		if _, err := url.QueryUnescape(option); err != nil && strings.Contains(option, "=") {
			return false
		}
	}
	for part := range strings.SplitSeq(names, ",") {
		if part != names && strings.HasSuffix(trim(part), "://") {
			return false
		}
	}
	return trim(names) != ""
}

// toReplyDestination is toDestination, but returns nil for a name that is not decodable.
func toReplyDestination(d message.Destination) *wire.Destination {
	if !decodable(d.Name) {
		return nil
	}
	return toDestination(d)
}

// escape makes the name of d decodable, in place. Quorate's own programs need the exact name.
func (o *outgoing) escape(d *wire.Destination) *wire.Destination {
	if d != nil && !o.quorateClient && !decodable(d.Name) {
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
