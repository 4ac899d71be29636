// Package storedir names the subdirectories of a node's store directory that
// several packages use. The names are part of the format on disk and must not change.
package storedir

const (
	// Log holds the segments of the replicated log (package wal).
	Log = "log"
	// State holds the state that results from applying the log (package store).
	State = "store"
	// Snapshot holds snapshots that are ready to be sent to other nodes. It is emptied at startup.
	Snapshot = "snapshot"
	// Damaged is the suffix of a directory that was moved aside until its replacement is complete.
	Damaged = ".damaged"
	// Replaced is the suffix of the directory with the data that snapshots with damaged messages have replaced.
	Replaced = ".replaced"
	// Clone is the prefix of a command's temporary copy of the store. A node removes such copies at startup.
	Clone = "compare-"
	// CloneID is the number of random capital letters and digits that follow Clone.
	CloneID = 10
	// Spill holds non-persistent messages that did not fit into memory.
	Spill = "spill"
	// Separators is a file with the path separators on which the stored names depend. A backup has it beside the index.
	Separators = "path-separator"
	// BrokerName is a file with the name under which bridged brokers collect messages. A store that was built from a
	// backup or checkpoint has it beside the index.
	BrokerName = "broker-name"
)
