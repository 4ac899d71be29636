package bridge

import (
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/openwire/wire"
)

var errForeignName = errors.New("ActiveMQ cannot decode the name of its destination, or takes it for one that the sender or the network connector may not be allowed to use")

// misread reports whether ActiveMQ takes a name for that of another destination, which may belong to another user.
func misread(name string) bool { return strings.ContainsAny(name, "?,") || wire.TrimName(name) != name }

// evades reports whether ActiveMQ takes a name in d for one that the connector does not forward, or that may be beyond the
// sender's permission. A wildcard in a permission covers the changed name only if that loses no element and gains no wildcard.
func (t *Terms) evades(d *wire.Destination) bool {
	if !misread(d.Name) {
		return false
	}
	names, options, _ := strings.Cut(d.Name, "?")
	return strings.ContainsAny(options, ".,") || slices.ContainsFunc(strings.Split(names, ","), func(name string) bool {
		read := &wire.Destination{Kind: d.Kind, Name: wire.TrimName(name)}
		return (names != d.Name || misread(name)) && (!wildcard.Permits(t.filter(kinds[d.Kind], true), read.Name) ||
			wildcard.IsPattern(read.Name) || broker.IsRequest(destination(read)) || isBridgeAdvisory(read))
	})
}

// escapeNames gives the destinations that m mentions the form that a Java client gets from this broker.
func escapeNames(m *wire.Message) {
	escape := func(d **wire.Destination) {
		if (*d).Undecodable() { // the decoder shares the value between messages
			*d = &wire.Destination{Kind: (*d).Kind, Name: url.QueryEscape((*d).Name)}
		}
	}
	if escape(&m.OriginalDestination); m.ReplyTo.Undecodable() {
		m.ReplyTo = nil
	}
	switch about := m.DataStructure.(type) {
	case *wire.DestinationInfo:
		escape(&about.Destination)
	case *wire.ConsumerInfo:
		escape(&about.Destination)
	case *wire.ProducerInfo:
		escape(&about.Destination)
	case *wire.Message:
		escape(&about.Destination)
		escapeNames(about)
	}
}
