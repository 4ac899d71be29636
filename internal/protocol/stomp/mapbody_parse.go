package stomp

import (
	"fmt"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/codec/xstream"
	"github.com/quorate/quorate/internal/message"
)

// parseCopies is the memory for parsing a map, relative to its text.
const parseCopies = 200

// transformSent turns the text of a SEND frame into a map message, if its transformation header asks
// for that. As in ActiveMQ, a text that cannot be converted stays a text, with the property transformation-error.
func (s *session) transformSent(m *message.Message, transformation string) (*message.Message, error) {
	if m.Format != message.Text {
		return m, nil
	}
	switch transformation {
	case "jms-map-json", "jms-map-xml":
	case "jms-object-json", "jms-object-xml", "jms-json", "jms-xml", "jms-advisory-json", "jms-advisory-xml":
		return m.With("transformation-error", "the broker creates no Java objects; it converts only jms-map-json and jms-map-xml"), nil
	default:
		return m, nil
	}
	if cost := parseCopies * len(m.Body); cost > budget.Free {
		if err := s.bc.MaySend(m.Destination); err != nil {
			return m, err
		}
		memory := s.bc.Budget().Hold(budget.Convert, s.Over)
		defer memory.Release()
		if cost > memory.Largest() {
			return m.With("transformation-error", fmt.Sprintf("broker.memory allows a map of %d bytes", memory.Largest()/parseCopies)), nil
		}
		if err := memory.Resize(cost); err != nil {
			return m, err
		}
	}
	body, err := xstream.ParseMap(m.Body, transformation == "jms-map-json")
	if err != nil {
		return m.With("transformation-error", fmt.Sprintf("%.200s", err)), nil
	}
	m.Body, m.Format, m.Encoding = body, message.Map, message.OpenWire
	return m, nil
}

// checkIsMap returns an error unless transformSent has made m a map message.
func checkIsMap(m *message.Message) error {
	if m.Format == message.Map {
		return nil
	}
	why, failed := m.Property("transformation-error")
	if !failed {
		why = "it needs a text with the transformation jms-map-json or jms-map-xml"
	}
	return protocolErrorf(badHeader, "The body cannot be converted to a map: %v.", why)
}
