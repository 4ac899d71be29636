package relaywire

import (
	"errors"
	"fmt"
)

// The frames from an edge to the master.
const (
	FrameJoin    = 'J' // Join; the first frame
	FrameResume  = 'R' // SavedConn; Join.Conns of these follow the first frame
	FrameRequest = 'Q' // request
	FramePing    = 'P' // the edge's clock, which the master returns
	FrameReadmit = 'M' // no payload; a snapshot may have hidden the admission, so the master logs it again
)

// The frames from the master to an edge.
const (
	FrameHello      = 'H' // Hello; the first frame
	FrameAdmitted   = 'A' // no payload
	FrameRestoring  = 'r' // no payload; keeps the stream alive until the admission
	FrameRefused    = 'F' // no payload; the gate is already open
	FrameAnswer     = 'a' // answer
	FrameDelivery   = 'd' // delivery
	FrameNotice     = 'n' // notice
	FrameEmpty      = 'e' // connection, subscription, number of the Flow
	FramePong       = 'p' // the edge's clock; 1 if the master may store non-persistent messages
	FrameHandedOver = 'O' // numbers of the canceled requests; no other unanswered request was started; the edge sends it back empty
)

// A Hello introduces the master.
type Hello struct {
	Version  int
	MasterID uint64
	Logins   bool `cbor:",omitempty"` // the master admits only authenticated clients
}

// A Join introduces an edge's session.
type Join struct {
	Session uint64
	Conns   int
}

// Read reads the next frame, which must have the given type.
func Read[T any](in *StreamReader, want byte) (v T, err error) {
	typ, payload, err := in.Next()
	if err != nil {
		return v, err
	}
	if typ != want {
		return v, fmt.Errorf("a relay stream has a frame of type %q instead of %q", typ, want)
	}
	return Decode[T](payload)
}

// ErrBadFrame reports a payload that cannot be decoded.
var ErrBadFrame = errors.New("a relay stream has a malformed frame")
