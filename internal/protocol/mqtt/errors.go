package mqtt

import (
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

// A fault is a kind of protocol violation by a client.
type fault int

const (
	badPacket fault = iota
	badSequence
	badTopic
	badFilter
	badAlias
	receiveMaximumExceeded
	keepAliveTimeout
	badAuthMethod
	badClientID
	badTopicText // the topic has characters that a subscriber may reject
	badText      // a property has characters that a subscriber may reject
	reservedTopic
)

// hasControl is the end of the error text for badTopicText and badText.
const hasControl = "has a control character or a Unicode noncharacter, which subscribers may reject as malformed"

// A protocolError is a protocol violation, which usually ends the connection. The detail says what
// is wrong and what is allowed.
type protocolError struct {
	fault  fault
	detail string
}

func (e *protocolError) Error() string { return e.detail }

func protocolErrorf(f fault, format string, args ...any) error {
	return &protocolError{f, fmt.Sprintf(format, args...)}
}

// codes maps protocol violations and broker error kinds to MQTT 5 reason codes.
var codes = struct {
	fault map[fault]wire.Code
	kind  map[broker.Kind]wire.Code
}{
	fault: map[fault]wire.Code{
		badPacket: wire.Malformed, badSequence: wire.ProtocolError, badTopic: wire.InvalidTopic, badFilter: wire.InvalidFilter,
		badAlias: wire.InvalidAlias, receiveMaximumExceeded: wire.ReceiveMaximumExceeded, keepAliveTimeout: wire.KeepAliveTimeout,
		badAuthMethod: wire.BadAuthMethod, badClientID: wire.InvalidClientID,
		badTopicText: wire.InvalidTopic, badText: wire.ImplementationSpecific, reservedTopic: wire.NotAuthorized,
	},
	kind: map[broker.Kind]wire.Code{
		broker.KindInternal:           wire.Unspecified,
		broker.KindInvalidDestination: wire.InvalidTopic,
		broker.KindInvalidSelector:    wire.ImplementationSpecific,
		broker.KindInvalidClientID:    wire.InvalidClientID,
		broker.KindInvalidArgument:    wire.ImplementationSpecific,
		broker.KindSecurity:           wire.NotAuthorized,
		broker.KindResourceLimit:      wire.QuotaExceeded,
		broker.KindInUse:              wire.ImplementationSpecific,
		broker.KindNotFound:           wire.ImplementationSpecific,
		broker.KindTxRolledBack:       wire.ImplementationSpecific,
		broker.KindNotMaster:          wire.ServerUnavailable,
		broker.KindUnknown:            wire.ServerUnavailable,
		broker.KindDisconnected:       wire.AdministrativeAction,
	},
}

// codeOf returns the MQTT 5 reason code for an error.
func codeOf(err error) wire.Code {
	p, violation := errors.AsType[*protocolError](err)
	switch {
	case err == nil:
		return wire.Success
	case violation:
		return codes.fault[p.fault]
	case errors.Is(err, wire.ErrTooLarge):
		return wire.PacketTooLarge
	case errors.Is(err, wire.ErrMalformed):
		return wire.Malformed
	}
	return codes.kind[broker.KindOf(err)]
}

// failureCodes lists, for each packet type, the results of codeOf that the packet may carry [MQTT5
// 2.4].
var failureCodes = map[wire.Type][]wire.Code{
	wire.TypeConnack: {wire.Malformed, wire.ProtocolError, wire.ImplementationSpecific, wire.InvalidClientID, wire.NotAuthorized, wire.ServerUnavailable,
		wire.BadAuthMethod, wire.InvalidTopic, wire.PacketTooLarge, wire.QuotaExceeded},
	wire.TypePuback:   {wire.ImplementationSpecific, wire.NotAuthorized, wire.InvalidTopic, wire.QuotaExceeded},
	wire.TypePubrec:   {wire.ImplementationSpecific, wire.NotAuthorized, wire.InvalidTopic, wire.QuotaExceeded},
	wire.TypeSuback:   {wire.ImplementationSpecific, wire.NotAuthorized, wire.InvalidFilter, wire.QuotaExceeded},
	wire.TypeUnsuback: {wire.ImplementationSpecific, wire.NotAuthorized, wire.InvalidFilter},
	wire.TypeDisconnect: {wire.Malformed, wire.ProtocolError, wire.ImplementationSpecific, wire.NotAuthorized, wire.KeepAliveTimeout, wire.SessionTakenOver,
		wire.InvalidFilter, wire.InvalidTopic, wire.ReceiveMaximumExceeded, wire.InvalidAlias, wire.PacketTooLarge, wire.QuotaExceeded},
}

// codeIn returns the MQTT 5 reason code for err in a packet of type t.
func codeIn(t wire.Type, err error) wire.Code {
	code := codeOf(err)
	switch {
	case code == wire.InvalidTopic && (t == wire.TypeSuback || t == wire.TypeUnsuback):
		return wire.InvalidFilter
	case code == wire.InvalidClientID && t == wire.TypeDisconnect:
		return wire.SessionTakenOver
	case err == nil || slices.Contains(failureCodes[t], code):
		return code
	}
	return wire.Unspecified
}

// refusesMessage reports whether an error from checkPublish rejects only the message and is not a
// protocol error.
func refusesMessage(err error) bool {
	p, ok := errors.AsType[*protocolError](err)
	return ok && (p.fault == badTopicText || p.fault == badText)
}

// connackCodeV3 returns the MQTT 3.1 and 3.1.1 CONNACK return code for an error. The mapping
// follows ActiveMQ.
func connackCodeV3(err error) wire.Code {
	if p, ok := errors.AsType[*protocolError](err); ok && p.fault == badClientID {
		return wire.RefusedIdentifier
	}
	if errors.Is(err, wire.ErrVersion) {
		return wire.RefusedVersion
	}
	switch broker.KindOf(err) {
	case broker.KindInvalidClientID:
		return wire.RefusedIdentifier
	case broker.KindSecurity:
		return wire.RefusedAuthorized
	}
	return wire.RefusedServer
}

// isFailover reports whether err means that the outcome of a request is unknown or that this node
// is no longer the master. Such a request must not be answered. The client retries it on the next
// master.
func isFailover(err error) bool {
	k := broker.KindOf(err)
	return k == broker.KindUnknown || k == broker.KindNotMaster
}
