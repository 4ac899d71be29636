package stomp

import (
	"context"
	"slices"

	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

// dismiss disconnects the client for a planned reason. No ERROR frame is sent, because many clients
// treat it as fatal and would not reconnect.
func (s *session) dismiss(ctx context.Context, _ duplex.Departure) {
	s.bc.PrepareDisconnect(ctx)
	s.Quiesce(ctx)
	s.Part(ctx, nil)
}

// needsConfirmation reports whether a frame may be executed only if its receipt can be written. After
// a skipped frame, only the sends that the client will not repeat are executed. Any other frame may depend
// on the skipped one: a COMMIT would be incomplete, an ACK could consume the input of a skipped result, a
// repeated SEND would overtake it, and the receipt of a DISCONNECT would confirm it.
func (s *session) needsConfirmation(f *frame.Frame) bool {
	has := func(header string) bool { _, ok := f.Get(header); return ok }
	switch f.Command {
	case frame.Ack, frame.Nack, frame.Disconnect:
		return s.Skipped()
	case frame.Send:
		return has("receipt") || s.Skipped() && slices.ContainsFunc([]string{"transaction", frame.HeaderSequence, frame.HeaderDuplicate}, has)
	}
	return has("receipt") || s.Skipped()
}
