package client

import (
	wire "github.com/quorate/quorate/internal/codec/openwire"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// A Header is one header of a message or a subscription. It has the string fields Name and Value.
type Header = frame.Header

// A Char is a Java char in a property or a map: one UTF-16 code unit, as a uint16.
type Char = wire.Char
