package openwire

import (
	"math"
	"time"
)

// This file implements the client side of OpenWire's wire format
// negotiation. Each side sends a WireFormatInfo with its preferred options, and
// both derive the same settings from the two offers. The caller does the I/O.

// initialDelay is the proposed delay before inactivity monitoring starts. It is short because
// ActiveMQ sends no keep-alive during the delay, whereas the client measures inactivity from the
// start of the connection.
const initialDelay = 100 * time.Millisecond

// DefaultInactivity is the inactivity duration that ActiveMQ's clients and brokers offer by default.
const DefaultInactivity = 30 * time.Second

// JavaTimeout returns the longest time for which ActiveMQ's Java client waits for a silent peer, if
// the agreed inactivity duration is d. The client checks once in each d. Its first check finds the
// last bytes, the second clears its flag for the last command, and the third fails.
func JavaTimeout(d time.Duration) time.Duration { return 3 * d }

// HandshakeOffer returns the options that a client proposes. The connection counts as
// dead after it has been idle for inactivity; zero or less disables the check.
func HandshakeOffer(inactivity time.Duration) Options {
	return Options{
		Version: Newest, Tight: true, Cache: true, CacheSize: 1024, TCPNoDelay: true, MaxFrameSize: math.MaxInt64,
		MaxInactivityDuration:             max(inactivity, 0).Milliseconds(),
		MaxInactivityDurationInitialDelay: initialDelay.Milliseconds(),
		ProviderName:                      "Quorate", PlatformDetails: "Go",
	}
}

// A Handshake is the outcome of a negotiation.
type Handshake struct {
	Remote     Options       // the broker's offer
	Inactivity time.Duration // the agreed inactivity duration, which sets the pace of keep-alives; 0 means none

	// KeepAlive and Shutdown are encoded commands. They do not use the
	// encoder's cache, so they can be written between any two other commands.
	KeepAlive, Shutdown []byte
}

// CompleteHandshake combines the client's offer with the broker's reply, and switches
// encoder and reader to the agreed format.
func CompleteHandshake(offer Options, reply *WireFormatInfo, encoder *Encoder, reader *Reader) (Handshake, error) {
	remote, err := reply.Options()
	if err != nil {
		return Handshake{}, err
	}
	agreed := Agree(offer, remote)
	encoder.Use(agreed)
	reader.Use(agreed)
	limits := Default()
	limits.Frame = math.MaxInt32 // the broker enforces the size limit
	reader.SetLimits(limits)

	r := Handshake{Remote: remote, Inactivity: time.Duration(agreed.MaxInactivityDuration) * time.Millisecond}
	if r.KeepAlive, err = encoder.Append(nil, &KeepAliveInfo{}); err != nil {
		return Handshake{}, err
	}
	if r.Shutdown, err = encoder.Append(nil, &ShutdownInfo{}); err != nil {
		return Handshake{}, err
	}
	return r, nil
}

// One command cannot list more than about 8,700 durable subscriptions. A peer that has the network property ListInParts
// accepts several commands instead. All but the last have the broker id MoreParts.
const (
	ListInParts = "quorateListInParts"
	MoreParts   = "more parts"
)
