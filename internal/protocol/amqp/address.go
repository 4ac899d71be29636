package amqp

import (
	"net/url"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/amqp/mapping"
)

const (
	queuePrefix = "queue://"
	topicPrefix = "topic://"
)

// parseAddress parses an address as ActiveMQ does. An address without a prefix is a queue,
// regardless of the capabilities of its terminus. Options follow a "?".
func parseAddress(address string) (message.Destination, url.Values, error) {
	base, query, _ := strings.Cut(address, "?")
	options, err := url.ParseQuery(query)
	if err != nil {
		return message.Destination{}, nil, newError(wire.InvalidField, "cannot parse the options of address %.200q", address)
	}
	d := mapping.ParseAddress(strings.Clone(strings.TrimSpace(base))) // no limit counts the rest of the address
	if d.Name == "" {
		return d, nil, newError(wire.InvalidField, "address %.200q has no destination name", address)
	}
	return d, options, nil
}

// kindCapability returns the terminus capability for the kind of destination d.
func kindCapability(d message.Destination) wire.Symbol {
	switch d.Kind {
	case message.Topic:
		return "topic"
	case message.TempQueue:
		return "temporary-queue"
	case message.TempTopic:
		return "temporary-topic"
	}
	return "queue"
}
