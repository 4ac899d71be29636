package mqtt

import (
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/mqtt/wire"
)

// A fault is something a client did wrong that the protocol forbids.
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
	badTopicText // a subscriber may reject the topic
	badText      // or a property
	reservedTopic
)

// hasControl ends the text of an error with badTopicText or badText.
const hasControl = "has a control character or a Unicode noncharacter, which subscribers may reject as malformed"

// A protocolError ends the connection. The detail says what was wrong and what is allowed.
type protocolError struct {
	fault  fault
	detail string
}

func (e *protocolError) Error() string { return e.detail }

func protocolErrorf(f fault, format string, args ...any) error {
	return &protocolError{f, fmt.Sprintf(format, args...)}
}

// codes is the one table of reason codes: what the protocol forbids, then what the broker refuses.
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
	},
}

// codeOf returns the reason code of MQTT 5 for an error.
func codeOf(err error) wire.Code {
	var p *protocolError
	switch {
	case err == nil:
		return wire.Success
	case errors.As(err, &p):
		return codes.fault[p.fault]
	case errors.Is(err, wire.ErrTooLarge):
		return wire.PacketTooLarge
	case errors.Is(err, wire.ErrMalformed):
		return wire.Malformed
	}
	return codes.kind[broker.KindOf(err)]
}

// failureCodes has, for each packet, the codes of codeOf that the packet may carry [MQTT5 2.4].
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

// codeIn returns the reason code for an error in a packet of MQTT 5.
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

// refusesMessage reports whether an error of checkPublish concerns only the message, and is no protocol error.
func refusesMessage(err error) bool {
	var p *protocolError
	return errors.As(err, &p) && (p.fault == badTopicText || p.fault == badText)
}

// refusal returns the code of a CONNACK of 3.1 and 3.1.1 for an error, as ActiveMQ chooses it.
func connackCodeV3(err error) wire.Code {
	var p *protocolError
	if errors.As(err, &p) && p.fault == badClientID {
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

// silent reports whether nothing may be answered: the outcome is unknown, or this node does not serve any more, and
// the client will ask the next one.
func isFailover(err error) bool {
	k := broker.KindOf(err)
	return k == broker.KindUnknown || k == broker.KindNotMaster
}
