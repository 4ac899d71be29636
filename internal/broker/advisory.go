package broker

import "github.com/quorate/quorate/internal/message"

// An Advisory is the Message.Attached of an advisory message. It has the objects that ActiveMQ puts
// into the body. It is read-only.
type Advisory struct {
	Destination message.Destination
	Consumer    *Spec            // nil unless the event concerns a consumer
	Message     *message.Message // nil unless the event concerns a message
	IsMessage   bool             // the advisory is a copy of Message, so Message takes no further memory
	ForBridges  bool             // only bridges receive the advisory
}

// Size returns the bytes that a adds to its advisory. The two share a body.
func (a *Advisory) Size() int {
	if a.Message == nil || a.IsMessage {
		return 0
	}
	return a.Message.Size() - len(a.Message.Body)
}
