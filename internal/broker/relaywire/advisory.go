package relaywire

import (
	"bytes"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// A wireEvent is the encoding of an Advisory.
type wireEvent struct {
	Destination message.Destination
	Consumer    *broker.Spec `cbor:",omitempty"`
	Message     *Message     `cbor:",omitempty"`
	SameBody    bool         `cbor:",omitempty"` // Message omits its body, which is that of the advisory
}

// encodeEvent encodes the event of an advisory with the given body.
func encodeEvent(e *broker.Advisory, body []byte) []byte {
	w := wireEvent{Destination: e.Destination}
	if e.Consumer != nil {
		spec := *e.Consumer
		spec.Value, w.Consumer = nil, &spec
	}
	if e.Message != nil {
		w.Message = NewMessage(e.Message)
		if len(body) > 0 && bytes.Equal(e.Message.Body, body) {
			w.Message.Body, w.SameBody = nil, true
		}
	}
	return Encode(w)
}

func decodeEvent(b, body []byte) (*broker.Advisory, error) {
	w, err := Decode[wireEvent](b)
	e := &broker.Advisory{Destination: w.Destination, Consumer: w.Consumer}
	if w.Message != nil && err == nil {
		if w.SameBody {
			w.Message.Body = body
		}
		e.Message, err = w.Message.Decode()
	}
	return e, err
}
