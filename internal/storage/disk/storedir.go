package disk

// This file names the subdirectories of a node's store directory that
// several packages use. The names are part of the format on disk and must not change.

const (
	// LogDir holds the segments of the replicated log (package wal).
	LogDir = "log"
	// StateDir holds the state that results from applying the log (package store).
	StateDir = "store"
	// HistoryDir holds old segments of the log and their index (package history). A node does not depend on it.
	HistoryDir = "history"
	// SnapshotDir holds snapshots that are ready to be sent to other nodes. It is emptied at startup.
	SnapshotDir = "snapshot"
	// StagingDir holds the snapshot that is being received. It survives restarts, so that a transfer can resume.
	StagingDir = "staging"
	// DamagedSuffix is the suffix of a directory that was moved aside until its replacement is complete.
	DamagedSuffix = ".damaged"
	// ReplacedSuffix is the suffix of the directory with the data that snapshots with damaged messages have replaced.
	ReplacedSuffix = ".replaced"
	// ClonePrefix is the prefix of a command's temporary copy of the store. A node removes such copies at startup.
	ClonePrefix = "compare-"
	// CloneIDLength is the number of random capital letters and digits that follow Clone.
	CloneIDLength = 10
	// SpillDir holds non-persistent messages that did not fit into memory.
	SpillDir = "spill"
	// SeparatorsFile is a file with the path separators on which the stored names depend. A backup has it beside the index.
	SeparatorsFile = "path-separator"
	// BrokerNameFile is a file with the name under which bridged brokers collect messages. A store that was built from a
	// backup or checkpoint has it beside the index.
	BrokerNameFile = "broker-name"
)
