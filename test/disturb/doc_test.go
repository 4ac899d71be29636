// Package disturb runs the same applications against a real ActiveMQ and against Quorate, disturbs both alike, and
// compares what the applications suffer. "make suite NAME=disturb" runs it; see docs/dev/testing.md.
//
// A scene is one disturbance of one system, with new brokers and new processes:
//
//	counterpart ───────────── system ─── proxies, in a stall ─── programs with applications
//	     └─────────────────── ledger ───────────────────────────────┘
//
// The counterpart is the other side of each application. The ledger follows each message, and yields one cell of the
// table for each application. verdict_test.go defines when a cell is worse than ActiveMQ's.
package disturb
