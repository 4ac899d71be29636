package mqtt

import "fmt"

// A Code is the result of a request. MQTT 5 has one table of reason codes for all packets, in which
// codes below 0x80 mean success. The CONNACK of MQTT 3.1 and 3.1.1 has its own return codes.
type Code byte

// CONNACK return codes of MQTT 3.1 and 3.1.1.
const (
	Accepted          Code = 0
	RefusedVersion    Code = 1
	RefusedIdentifier Code = 2
	RefusedServer     Code = 3
	RefusedAuthorized Code = 5
)

// SubscribeFailed replaces the granted QoS in an MQTT 3.1.1 SUBACK if the subscription is refused.
const SubscribeFailed Code = 0x80

// The MQTT 5 reason codes that this broker uses [MQTT-2.4].
const (
	Success                Code = 0x00
	DisconnectWithWill     Code = 0x04
	NoSubscriptionExisted  Code = 0x11
	Unspecified            Code = 0x80
	Malformed              Code = 0x81
	ProtocolError          Code = 0x82
	ImplementationSpecific Code = 0x83
	InvalidClientID        Code = 0x85
	NotAuthorized          Code = 0x87
	ServerUnavailable      Code = 0x88
	ServerShuttingDown     Code = 0x8b
	BadAuthMethod          Code = 0x8c
	KeepAliveTimeout       Code = 0x8d
	SessionTakenOver       Code = 0x8e
	InvalidFilter          Code = 0x8f
	InvalidTopic           Code = 0x90
	IdentifierNotFound     Code = 0x92
	ReceiveMaximumExceeded Code = 0x93
	InvalidAlias           Code = 0x94
	PacketTooLarge         Code = 0x95
	QuotaExceeded          Code = 0x97
	AdministrativeAction   Code = 0x98
	InvalidPayload         Code = 0x99
	UseAnotherServer       Code = 0x9c
)

// Failed reports whether an MQTT 5 reason code indicates a failure.
func (c Code) Failed() bool { return c >= 0x80 }

// String returns the code in the specification's hexadecimal notation.
func (c Code) String() string { return fmt.Sprintf("0x%02X", byte(c)) }
