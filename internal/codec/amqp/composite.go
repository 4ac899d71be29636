package amqp

import (
	"fmt"
	"math"
)

// A Composite is a structure that the specification defines: a performative, an outcome, a terminus, a
// section of a message. All of them are pointers to structs of this package.
type Composite interface {
	Type() Type
	fields(c *coder)
}

// A Type is the numeric descriptor of a composite.
type Type uint8

// The types of composites, with the numbers of the specification.
const (
	TypeOpen        Type = 0x10
	TypeBegin       Type = 0x11
	TypeAttach      Type = 0x12
	TypeFlow        Type = 0x13
	TypeTransfer    Type = 0x14
	TypeDisposition Type = 0x15
	TypeDetach      Type = 0x16
	TypeEnd         Type = 0x17
	TypeClose       Type = 0x18
	TypeError       Type = 0x1d

	TypeReceived Type = 0x23
	TypeAccepted Type = 0x24
	TypeRejected Type = 0x25
	TypeReleased Type = 0x26
	TypeModified Type = 0x27
	TypeSource   Type = 0x28
	TypeTarget   Type = 0x29

	TypeDeleteOnClose             Type = 0x2b
	TypeDeleteOnNoLinks           Type = 0x2c
	TypeDeleteOnNoMessages        Type = 0x2d
	TypeDeleteOnNoLinksOrMessages Type = 0x2e

	TypeCoordinator        Type = 0x30
	TypeDeclare            Type = 0x31
	TypeDischarge          Type = 0x32
	TypeDeclared           Type = 0x33
	TypeTransactionalState Type = 0x34

	TypeMechanisms Type = 0x40
	TypeInit       Type = 0x41
	TypeChallenge  Type = 0x42
	TypeResponse   Type = 0x43
	TypeOutcome    Type = 0x44

	TypeHeader                Type = 0x70
	TypeDeliveryAnnotations   Type = 0x71
	TypeMessageAnnotations    Type = 0x72
	TypeProperties            Type = 0x73
	TypeApplicationProperties Type = 0x74
	TypeData                  Type = 0x75
	TypeSequence              Type = 0x76
	TypeValue                 Type = 0x77
	TypeFooter                Type = 0x78
)

// kinds holds the symbolic descriptor and a constructor for each Type. The symbol is "" for an
// undefined Type. The constructor is nil for the message sections that are not composites.
var kinds = [math.MaxUint8 + 1]struct {
	symbol Symbol
	empty  func() Composite
}{
	TypeOpen:        {"amqp:open:list", func() Composite { return new(Open) }},
	TypeBegin:       {"amqp:begin:list", func() Composite { return new(Begin) }},
	TypeAttach:      {"amqp:attach:list", func() Composite { return new(Attach) }},
	TypeFlow:        {"amqp:flow:list", func() Composite { return new(Flow) }},
	TypeTransfer:    {"amqp:transfer:list", func() Composite { return new(Transfer) }},
	TypeDisposition: {"amqp:disposition:list", func() Composite { return new(Disposition) }},
	TypeDetach:      {"amqp:detach:list", func() Composite { return new(Detach) }},
	TypeEnd:         {"amqp:end:list", func() Composite { return new(End) }},
	TypeClose:       {"amqp:close:list", func() Composite { return new(Close) }},
	TypeError:       {"amqp:error:list", func() Composite { return new(Error) }},

	TypeReceived: {"amqp:received:list", func() Composite { return new(Received) }},
	TypeAccepted: {"amqp:accepted:list", func() Composite { return new(Accepted) }},
	TypeRejected: {"amqp:rejected:list", func() Composite { return new(Rejected) }},
	TypeReleased: {"amqp:released:list", func() Composite { return new(Released) }},
	TypeModified: {"amqp:modified:list", func() Composite { return new(Modified) }},
	TypeSource:   {"amqp:source:list", func() Composite { return new(Source) }},
	TypeTarget:   {"amqp:target:list", func() Composite { return new(Target) }},

	TypeDeleteOnClose:             {"amqp:delete-on-close:list", func() Composite { return new(DeleteOnClose) }},
	TypeDeleteOnNoLinks:           {"amqp:delete-on-no-links:list", func() Composite { return new(DeleteOnNoLinks) }},
	TypeDeleteOnNoMessages:        {"amqp:delete-on-no-messages:list", func() Composite { return new(DeleteOnNoMessages) }},
	TypeDeleteOnNoLinksOrMessages: {"amqp:delete-on-no-links-or-messages:list", func() Composite { return new(DeleteOnNoLinksOrMessages) }},

	TypeCoordinator:        {"amqp:coordinator:list", func() Composite { return new(Coordinator) }},
	TypeDeclare:            {"amqp:declare:list", func() Composite { return new(Declare) }},
	TypeDischarge:          {"amqp:discharge:list", func() Composite { return new(Discharge) }},
	TypeDeclared:           {"amqp:declared:list", func() Composite { return new(Declared) }},
	TypeTransactionalState: {"amqp:transactional-state:list", func() Composite { return new(TransactionalState) }},

	TypeMechanisms: {"amqp:sasl-mechanisms:list", func() Composite { return new(Mechanisms) }},
	TypeInit:       {"amqp:sasl-init:list", func() Composite { return new(Init) }},
	TypeChallenge:  {"amqp:sasl-challenge:list", func() Composite { return new(Challenge) }},
	TypeResponse:   {"amqp:sasl-response:list", func() Composite { return new(Response) }},
	TypeOutcome:    {"amqp:sasl-outcome:list", func() Composite { return new(Outcome) }},

	TypeHeader:                {"amqp:header:list", func() Composite { return new(Header) }},
	TypeDeliveryAnnotations:   {"amqp:delivery-annotations:map", nil},
	TypeMessageAnnotations:    {"amqp:message-annotations:map", nil},
	TypeProperties:            {"amqp:properties:list", func() Composite { return new(Properties) }},
	TypeApplicationProperties: {"amqp:application-properties:map", nil},
	TypeData:                  {"amqp:data:binary", nil},
	TypeSequence:              {"amqp:amqp-sequence:list", nil},
	TypeValue:                 {"amqp:amqp-value:*", nil},
	TypeFooter:                {"amqp:footer:map", nil},
}

// symbols maps a symbolic descriptor to its Type.
var symbols = func() map[Symbol]Type {
	m := make(map[Symbol]Type, len(kinds))
	for t, k := range kinds {
		if k.symbol != "" {
			m[k.symbol] = Type(t)
		}
	}
	return m
}()

// String returns the name that the specification uses, such as "open" or "sasl-init".
func (t Type) String() string {
	symbol := kinds[t].symbol
	if symbol == "" {
		return fmt.Sprintf("type %#02x", uint8(t))
	}
	name := symbol[len("amqp:"):]
	for i := range name {
		if name[i] == ':' {
			return string(name[:i])
		}
	}
	return string(name)
}
