// Package drill measures how a failover affects clients.
//
// A Canary sends and receives numbered messages at a steady rate while the caller injects a Fault.
// The result is a Score: the longest interruptions, and the numbers of lost, duplicated and reordered
// messages. Scores are appended to a history file, so that a trend is visible. The package prints nothing.
package drill
