package console

import "time"

// A Failover records a change of master. The new master writes it to the replicated log.
type Failover struct {
	At       time.Time     `json:"at"` // when the new master accepted clients
	Term     uint64        `json:"term"`
	Master   string        `json:"master,omitempty"`   // the new master
	Previous string        `json:"previous,omitempty"` // the master before it, if known
	Cause    FailoverCause `json:"cause,omitempty"`

	Gap       int64 `json:"gapMillis"`           // time in which no client was served; with CauseRestart, only the part since the new master's start
	Discarded int64 `json:"discarded,omitempty"` // messages that a planned change could not pass on
}

// A FailoverCause is the reason for a change of master.
type FailoverCause string

// The causes. The first three are planned, so the master passes on the messages that are only in its memory.
const (
	CauseTransfer  FailoverCause = "transfer"  // an operator has transferred leadership
	CauseStop      FailoverCause = "stop"      // the master was stopped
	CauseAutomatic FailoverCause = "automatic" // the master has handed over for a drain, a preferred node, a repair or a slow disk
	CauseFault     FailoverCause = "fault"     // the master has stepped down, because its disk or a port has failed
	CauseCrash     FailoverCause = "crash"     // the master has crashed, frozen or lost its network
	CauseQuorum    FailoverCause = "quorum"    // the master has lost its quorum, and was elected again
	CauseRestart   FailoverCause = "restart"   // the cluster had no master when the new master started
)
