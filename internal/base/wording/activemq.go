package wording

// The fixed texts of ActiveMQ and its Java client. Quorate's broker sends the first two as well.
const (
	StoreFull  = "Persistent store is Full"
	NoDurables = "Durable Consumers are not allowed"

	UnmatchedAck = "Unmatched acknowledge"

	// The name of a deleted temporary destination stands between these two.
	MissingTempPrefix = "The destination temp-"
	MissingTempSuffix = " does not exist."

	// Repeat is in the refusal of too many repetitions, in any case. Quorate's refusal has it in the property's name.
	Repeat = "repeat"

	// The Java client begins the cause of a poison acknowledgement with one of these if it has seen the message before.
	SuppressedDuplicate   = "Suppressing duplicate delivery on connection"
	UntransactedDuplicate = "Duplicate non transacted delivery"
	PooledDuplicate       = "Duplicate delivery to"
)
