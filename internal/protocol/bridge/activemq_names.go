package bridge

import (
	"net/url"
	"regexp"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// misread reports whether ActiveMQ takes a name for that of another destination, which may belong to another user.
func misread(name string) bool { return strings.ContainsAny(name, "?,") || wire.TrimName(name) != name }

// specialText matches the parts of a single name that ActiveMQ removes or cannot decode.
var specialText = regexp.MustCompile(`\?|^[\x00- ]|[\x00- ]$|://$`)

// literal returns a destination that ActiveMQ reads as this broker reads d. The names keep their elements, so the
// permissions and lists that have admitted them still hold, and wildcard consumers still match.
func literal(d *wire.Destination) *wire.Destination {
	if !misread(d.Name) {
		return d
	}
	names := strings.Split(d.Name, ",")
	for i, name := range names {
		names[i] = specialText.ReplaceAllStringFunc(name, url.PathEscape)
	}
	return &wire.Destination{Kind: d.Kind, Name: strings.Join(names, ",")}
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
