// Package replica implements the replicated log. It adds storage, transport and membership to the
// raft library. A Node keeps a log on disk (package wal), connects to the other nodes over
// authenticated connections (package link), tracks the cluster's members (package membership), and
// applies committed entries to a Machine.
//
// A link is the replication connection between two nodes.
//
// # Goroutines
//
//	loop      the only user of raft's RawNode; never waits for a disk write
//	writer    appends all queued entries, flushes once, then sends the responses
//	applier   applies committed batches and returns the results to the proposers
//	watchdog  times the writer; never blocks on the disk or on a lock held over it
//	mesh      reads the links and puts decoded messages into the loop's inbox
//	snapshots one goroutine for each snapshot that is being sent or received
//
// Run starts all of them and waits for them.
//
// # Entry format
//
// One entry carries many batches. Each batch is applied atomically. Integers are little-endian, and
// lengths are uvarints:
//
//	 0  1  format, 1
//	 1  8  random nonce of the leader term that proposed the entry
//	 9  8  sequence number of its first batch within that term, from 0
//	17  …  length | batch | length | batch | …
//
// An entry has at most 1 MiB. Entries without data belong to raft.
//
// # Payloads between nodes
//
// The first byte of a payload is its kind:
//
//	R     raft message
//	P, A  lease probe and its response
//	S     status report
//	F, f  bootstrap record and its acknowledgement
//	N     why the master does not add the peer to the cluster
//	L     the configured list of nodes
//	G     the downtime of each member
//	B     the broker name
//
// A node ignores unknown kinds. Snapshots use separate connections.
package replica
