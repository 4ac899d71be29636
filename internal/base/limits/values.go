package limits

import "time"

// Limits on log output. A statement is one logging call in the code.
const (
	LogMessage     = 4 << 10                // maximum bytes in the message of a log line
	LogValue       = 1 << 10                // maximum bytes in one attribute
	LogBurst       = 200                    // lines that one statement may write in a burst
	LogLineEvery   = 500 * time.Millisecond // interval between that statement's lines after the burst
	LogSummaryTime = 10 * time.Second       // delay until suppressed lines are reported
)

// CompositeParts is the maximum number of destinations in a composite (comma-separated) destination
// name.
const CompositeParts = 10_000

// GroupName is the maximum length in bytes of a message group's name in a queue. A longer name is
// shortened with a hash.
const GroupName = 256

// SessionRecords is an allowance for each persistent session. A session may start QoS 2 exchanges
// until it has this many records, even if all persistent sessions together have reached
// SessionMemory.
const SessionRecords = 1000

// StateBytes is the estimate for one session, transaction or control link in StateMemory, without its name.
const StateBytes = 512

// Limits on the elements of one MQTT packet.
const (
	MQTTFilters    = 10_000 // topic filters in a SUBSCRIBE or an UNSUBSCRIBE
	MQTTProperties = 10_000 // user properties and subscription identifiers
)
