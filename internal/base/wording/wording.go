// Package wording has the phrases by which a program recognizes an answer that travels only as text, such as the
// message of an OpenWire exception. The sender builds its text from a phrase, and the receiver looks for the same one.
// The rest of each text is free to change.
//
// The two ends may run different releases, so a phrase is part of the protocol. Where a type, an exception class or
// a code can travel, use that instead.
package wording

// The broker's refusals that a migration, an import or a bridge distinguishes. OpenWire has one exception class for all
// limits, and one for all invalid requests.
const (
	MessageLimit     = "the limit for one message"
	TransactionLimit = "the limit for one transaction"
	TooLarge         = "too large"          // any limit of the store; a colon and the limit follow
	HeaderSize       = "message header is " // follows TooLarge and its colon
	HeaderTooLarge   = TooLarge + ": " + HeaderSize

	TornBranch        = "part of the XA branch was lost"
	SubscriptionEnds  = "is not durable or has expired"
	OtherSubscription = "does not match the consumer"

	JobChanged    = "has changed since it was listed"
	BinRefuses    = "the bin cannot keep"
	TooLongForBin = "too long for the bin"

	// The refusal of an invalid schedule begins with Send, a colon, Property or Properties, and the property's name.
	Send       = "send"
	Property   = "property "
	Properties = "properties "

	Subscribe = "subscribe" // precedes NoDurables, with a colon
)

// The broker answers the queries of a migration with a refusal. The value follows the phrase, and ends the text.
const (
	NextMember           = "the next member is "
	RecipientNotKept     = "cannot keep its recipient: "
	UnfinishedDeliveries = "unfinished deliveries: "
	NextCronTime         = "the next cron time is "
	ReachUnknown         = "the reach is unknown: "
	ReachPage            = "the reach continues with "
)

// The header "message" of the STOMP errors that the Go client distinguishes.
const (
	MalformedFrame     = "Malformed frame."
	InvalidDestination = "Invalid destination."
	UnexpectedAck      = "Unexpected "             // begins the error for an acknowledgement that matches no delivery
	RepeatedAck        = "]: it was acknowledged." // ends that error if the delivery is settled
)

// The reasons that nodes give each other for a refusal, or for being ineligible as master.
const (
	BeingAdmitted = "the master is about to admit it, because a position has been vacant since the bootstrap" // ends the reason
	ApproveKey    = "run on a member: quorate cluster approve "                                               // the refused key follows
	Spare         = "the node will replace any member"

	Slow     = "slow " // begins each reason that concerns only a node's speed
	SlowDisk = Slow + "disk"

	WrongClock = "wrong clock"
)
