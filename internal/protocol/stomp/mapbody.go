package stomp

import (
	"cmp"
	"strings"

	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/codec/xstream"
	"github.com/quorate/quorate/internal/message"
)

var plainForm, xmlForm, jsonForm = newForm(""), newForm("-xml"), newForm("-json")

// formFor returns the form of the messages for a subscription's transformation header.
func formFor(transformation string) *payload.Form {
	switch {
	case strings.HasSuffix(transformation, "-json"):
		return jsonForm
	case strings.HasSuffix(transformation, "-xml"):
		return xmlForm
	}
	return plainForm
}

func newForm(transformation string) *payload.Form {
	return &payload.Form{
		Name: "stomp" + transformation,
		Cost: func(m *message.Message) int {
			if cost := advisoryOf(m).cost(); cost > 0 || !isStructured(m) {
				return cost
			}
			return payload.DecodingCost(m, payload.TextCopies)
		},
		Apply: func(m *message.Message) *message.Message {
			if a := advisoryOf(m); a.cost() > 0 {
				return withText(m, a.command(), "jms-advisory"+cmp.Or(transformation, "-json"))
			}
			return structureAsText(m, transformation)
		},
	}
}

// isStructured reports whether m is a map or a stream, which is delivered as text.
func isStructured(m *message.Message) bool {
	return (m.Format == message.Map || m.Format == message.Stream) && m.Encoding == message.OpenWire
}

// syntaxOf returns "-json" or "-xml" for a map or stream. The subscription's transformation overrides the
// producer's. The default is JSON, except for a statistics reply.
func syntaxOf(m *message.Message, transformation string) string {
	if transformation == "" {
		sent, _ := m.Property("transformation")
		transformation, _ = sent.(string)
	}
	if strings.HasSuffix(transformation, "-xml") || m.Type == "Advisory" && !strings.HasSuffix(transformation, "-json") {
		return "-xml"
	}
	return "-json"
}

// structureAsText converts a map or stream message to XML or JSON text. A map has the layout that ActiveMQ uses.
func structureAsText(m *message.Message, transformation string) *message.Message {
	decode := xstream.OfMap
	if m.Format == message.Stream {
		decode = xstream.OfStream
	}
	root, err := decode(m.Body)
	if err != nil {
		return payload.Unconverted(m, err).With("transformation-error", err.Error())
	}
	return withText(m, root, "jms-"+root.Name+syntaxOf(m, transformation))
}

// withText returns m as a text message with the JSON or XML of root.
func withText(m *message.Message, root xstream.Element, transformation string) *message.Message {
	text := m.With("transformation", transformation)
	if strings.HasSuffix(transformation, "-json") {
		text.Body = root.JSON()
	} else {
		text.Body = root.XML()
	}
	text.Format, text.Encoding = message.Text, message.Canonical
	return text
}
