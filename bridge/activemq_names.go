package bridge

import (
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/openwire/wire"
)

var errForeignName = errors.New("ActiveMQ cannot decode the name of its destination, or takes it for one that the network connector does not forward")

func trimAsJava(s string) string { return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' }) }

// misread reports whether ActiveMQ takes a name for that of another destination, which may belong to another user.
func misread(name string) bool { return strings.ContainsAny(name, "?,") || trimAsJava(name) != name }

// evadesLists reports whether ActiveMQ takes a name in d for one that the connector does not forward.
func (t *Terms) evadesLists(d *wire.Destination) bool {
	names, _, _ := strings.Cut(d.Name, "?")
	return misread(d.Name) && slices.ContainsFunc(strings.Split(names, ","), func(name string) bool {
		return (names != d.Name || misread(name)) && !wildcard.Permits(t.filter(kinds[d.Kind], true), trimAsJava(name))
	})
}

// undecodable reports whether ActiveMQ may close a connection that sends d.
func undecodable(d *wire.Destination) bool {
	if d == nil {
		return false
	}
	names, options, _ := strings.Cut(d.Name, "?")
	_, err := url.QueryUnescape(options)
	unnamed := func(part string) bool { return part != names && strings.HasSuffix(trimAsJava(part), "://") }
	return err != nil && strings.Contains(options, "=") || trimAsJava(names) == "" || slices.ContainsFunc(strings.Split(names, ","), unnamed)
}

// escapeNames gives the destinations that m mentions the form that a Java client gets from this broker.
func escapeNames(m *wire.Message) {
	escape := func(d **wire.Destination) {
		if undecodable(*d) { // the decoder shares the value between messages
			*d = &wire.Destination{Kind: (*d).Kind, Name: url.QueryEscape((*d).Name)}
		}
	}
	if escape(&m.OriginalDestination); undecodable(m.ReplyTo) {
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
