package limits

import "time"

// Limits on log output. A statement is one logging call in the code.
const (
	LogMessage     = 4 << 10                // bytes of the message of a line
	LogValue       = 1 << 10                // bytes of one attribute
	LogBurst       = 200                    // lines that one statement may write at once
	LogLineEvery   = 500 * time.Millisecond // between further lines of that statement
	LogSummaryTime = 10 * time.Second       // until suppressed lines are reported
)

// PermissionCache is the size in bytes of the cache of authorization entries by destination.
const PermissionCache = 4 << 20

// CompositeParts is the number of destinations in one name with commas.
const CompositeParts = 10_000

// GroupName is the number of bytes that a queue keeps of the name of a message group.
const GroupName = 256

// SessionRecords is the number of records up to which a persistent session may start QoS 2
// exchanges even if all persistent sessions together have reached SessionBytes.
const SessionRecords = 1000

// DelayedWillBytes is the size of all MQTT wills that wait for their delay.
const DelayedWillBytes = 32 << 20

// OpenWireSessions is the maximum number of sessions of one connection, and also of its non-empty
// transactions.
const OpenWireSessions = 100_000

// AMQPCoordinators is the number of links to the transaction coordinator in one session.
const AMQPCoordinators = 100

// Limits on the elements of one MQTT packet.
const (
	MQTTFilters    = 10_000 // of a SUBSCRIBE or an UNSUBSCRIBE
	MQTTProperties = 10_000 // user properties and subscription identifiers
)
