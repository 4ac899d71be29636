package openwire

// Limits restrict the input that a Reader accepts.
type Limits struct {
	Frame   int // maximum frame size in bytes
	Objects int // maximum number of structures and list elements in a frame, at all depths

	// Excess accepts an oversized frame if it holds a message. The body and the properties are
	// discarded. See Message.Excess.
	Excess bool
}

// Default returns the limits for a peer that has logged in. The frame size is that of ActiveMQ's
// default configuration.
func Default() Limits { return Limits{Frame: 100 << 20, Objects: 256 << 10} }

// Login returns the limits for a peer that has not logged in. They allow a token of 16 KiB as the
// password.
func Login() Limits { return Limits{Frame: 32 << 10, Objects: 64} }

// maxDepth limits the nesting depth of structures, lists and maps.
const maxDepth = 16
