// Package handshake implements the client side of OpenWire's wire format
// negotiation. Each side sends a WireFormatInfo with its preferred options, and
// both derive the same settings from the two offers. The caller does the I/O.
package handshake

import (
	"math"
	"time"

	"github.com/quorate/quorate/openwire/wire"
)

// initialDelay is the proposed delay before inactivity monitoring starts. It is short because
// ActiveMQ sends no keep-alive during the delay, whereas the client measures inactivity from the
// start of the connection.
const initialDelay = 100 * time.Millisecond

// Offer returns the options that a client proposes. The connection counts as
// dead after it has been idle for inactivity; zero or less disables the check.
func Offer(inactivity time.Duration) wire.Options {
	return wire.Options{
		Version: wire.Newest, Tight: true, Cache: true, CacheSize: 1024, TCPNoDelay: true, MaxFrameSize: math.MaxInt64,
		MaxInactivityDuration:             max(inactivity, 0).Milliseconds(),
		MaxInactivityDurationInitialDelay: initialDelay.Milliseconds(),
		ProviderName:                      "Quorate", PlatformDetails: "Go",
	}
}

// A Result is the outcome of a negotiation.
type Result struct {
	Remote     wire.Options  // the broker's offer
	Inactivity time.Duration // the agreed inactivity timeout; 0 means none

	// KeepAlive and Shutdown are encoded commands. They do not use the
	// encoder's cache, so they can be written between any two other commands.
	KeepAlive, Shutdown []byte
}

// Complete combines the client's offer with the broker's reply, and switches
// encoder and reader to the agreed format.
func Complete(offer wire.Options, reply *wire.WireFormatInfo, encoder *wire.Encoder, reader *wire.Reader) (Result, error) {
	remote, err := reply.Options()
	if err != nil {
		return Result{}, err
	}
	agreed := wire.Agree(offer, remote)
	encoder.Use(agreed)
	reader.Use(agreed)
	limits := wire.Default()
	limits.Frame = math.MaxInt32 // the broker enforces the size limit
	reader.SetLimits(limits)

	r := Result{Remote: remote, Inactivity: time.Duration(agreed.MaxInactivityDuration) * time.Millisecond}
	if r.KeepAlive, err = encoder.Append(nil, &wire.KeepAliveInfo{}); err != nil {
		return Result{}, err
	}
	if r.Shutdown, err = encoder.Append(nil, &wire.ShutdownInfo{}); err != nil {
		return Result{}, err
	}
	return r, nil
}

// One command cannot list more than about 8,700 durable subscriptions. A peer that has the network property ListInParts
// accepts several commands instead. All but the last have the broker id MoreParts.
const (
	ListInParts = "quorateListInParts"
	MoreParts   = "more parts"
)
