package wire

// Limits bound what a Reader accepts.
type Limits struct {
	Frame   int // bytes of a frame
	Objects int // structures and elements of lists in a frame, at all depths

	// Excess has a longer frame read all the same if it holds a message, without its body and
	// properties: see Message.Excess.
	Excess bool
}

// Default returns the limits for a peer that has logged in: the frame size of
// ActiveMQ's own configuration.
func Default() Limits { return Limits{Frame: 100 << 20, Objects: 256 << 10} }

// Login returns the limits for a peer that has not said who it is. A password
// may be a token of 16 KiB.
func Login() Limits { return Limits{Frame: 32 << 10, Objects: 64} }

// maxDepth bounds how deep structures, lists and maps may nest.
const maxDepth = 16
