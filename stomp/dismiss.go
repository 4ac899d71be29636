package stomp

import (
	"context"

	"github.com/quorate/quorate/duplex"
	"github.com/quorate/quorate/stomp/frame"
)

// dismiss disconnects the client for a planned reason. No ERROR frame is sent, because many clients
// treat it as fatal and would not reconnect.
func (s *session) dismiss(ctx context.Context, _ duplex.Departure) {
	s.bc.PrepareDisconnect(ctx)
	s.Quiesce(ctx)
	s.Part(ctx, nil)
}

// needsConfirmation reports whether a frame may be executed only if its receipt can be written. After
// a skipped frame, only sends and acknowledgements outside transactions are executed. Any other frame
// may depend on the skipped one: a COMMIT would be incomplete, an UNSUBSCRIBE would be refused, and
// the receipt of a DISCONNECT would confirm that frame.
func (s *session) needsConfirmation(f *frame.Frame) bool {
	_, receipt := f.Get("receipt")
	switch f.Command {
	case frame.Ack, frame.Nack:
		return s.Skipped() && inTransaction(f)
	case frame.Send:
		return receipt || s.Skipped() && inTransaction(f)
	case frame.Disconnect:
		return s.Skipped()
	}
	return receipt || s.Skipped()
}

func inTransaction(f *frame.Frame) bool {
	_, ok := f.Get("transaction")
	return ok
}
