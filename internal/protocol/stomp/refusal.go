package stomp

import frame "github.com/quorate/quorate/internal/codec/stomp"

// Refusal returns the ERROR frame that rejects a connection because of the limit described by why.
// No version has been negotiated yet, so the frame is valid in every version [STOMP 1.2 ERROR].
func Refusal(why string) []byte {
	text := "Could not accept connection, " + why + "."
	f := frame.Frame{Command: frame.Error, Body: []byte(text + "\n"), Headers: []frame.Header{
		{Name: "message", Value: text}, {Name: "content-type", Value: "text/plain"},
	}}
	return f.Append(nil, frame.Unknown)
}
