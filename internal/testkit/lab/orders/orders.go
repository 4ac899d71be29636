// Package orders defines the control protocol between a test and a lab node.
//
// The node inherits a socket. Each line on the socket is a command. The node replies with "ok" or
// an error message.
//
//	disk MODE   set the disk's fault mode; see faultfs.FS.Set
//	clock 1h    set the clock's offset from the real time; it may be negative
//	cut SEED    simulate a power cut, see faultfs.FS.Cut; the test must then kill the process
package orders

const (
	// Root is the environment variable that names the root directory for disk faults. If it is empty,
	// the node uses the real disk and clock, and has no control socket.
	Root = "LABORATORY_ROOT"
	// Retain is the environment variable that makes the store retain log segments at any message
	// rate, if it is not empty.
	Retain = "LABORATORY_RETAIN"
	// KeepRetained is like Retain, but leaves the sizes unchanged and never releases a segment because of its age.
	KeepRetained = "LABORATORY_KEEP_RETAINED"
	// LongTimeouts is the environment variable that extends the timeouts for silent nodes and disks,
	// if it is not empty. See package liveness.
	LongTimeouts = "LABORATORY_LONG_TIMEOUTS"
	// Clock is the environment variable that holds the initial offset of the clock, such as "-1h".
	Clock = "LABORATORY_CLOCK"
	// Socket is the file descriptor of the control socket in the node's process.
	Socket = 3
)

// ScrubOften names the environment variable that shortens the pauses of the scrubber.
const ScrubOften = "QUORATE_LAB_SCRUB_OFTEN"
