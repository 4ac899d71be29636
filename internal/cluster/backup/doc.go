// Package backup creates backups of a running or stopped node, manages and verifies them, and
// restores new stores from them.
//
// # Layout of a backup directory
//
//	LOCK                          held by the process that modifies the directory
//	20261223T193000.123Z/         a backup: the state at one log entry, and the log after it
//	    BACKUP                    the manifest, written last and updated when the log grows
//	    state/                    the files of the checkpoint
//	    log/                      the archived log, in the format of package wal
//	    TIMES                     the times at which entries had been committed
//	    log-2/, TIMES-2, …        further parts of the archived log
//	20261223T203000.456Z.partial/ a backup that is in progress or was interrupted
//	    FILES                     the files that are already in state/
//
// A backup gets its final name when it is complete, verified and durable. Index tables are
// immutable, so tables that the previous backup also has are hard-linked instead of transferred.
// Each backup is self-contained, and removing one does not affect the others. The archived log of
// the newest backup grows until the next backup starts, so there is no gap between the two.
//
// Check finds lost files by starting at the manifest, which every backup must have. It lists
// the files of the state and the end of each times file, and the times show where the log ends.
//
// A cluster that returns to a disk snapshot can repeat an index and a term with other data. The manifest
// therefore has the node's history, which replica.Conflicts compares, as for a standby site. Make and Grow
// refuse a conflicting node, so a directory has one history per cluster. Prune compares the manifests too.
// A stored manifest may have no history, and an unknown history conflicts with nothing.
//
// A Keeper serves backups on the node, and a Repository manages the directory. The Source interface
// connects them.
package backup

import "errors"

var (
	// ErrDamaged indicates that a backup is corrupt or incomplete.
	ErrDamaged = errors.New("the backup is damaged")
	// ErrBusy indicates that another process is modifying the backup directory.
	ErrBusy = errors.New("is being written by another command")
	// ErrCut indicates that the requested entries are not in the node's log, because it was
	// truncated or has a different history.
	ErrCut = errors.New("the node's log does not contain the requested entries")
	// ErrBehind indicates that a node lacks entries that other nodes have committed.
	ErrBehind = errors.New("the node lags behind the other nodes")
	// ErrNoShot indicates that the node has deleted the checkpoint.
	ErrNoShot = errors.New("the node has deleted this checkpoint because it was not read for a minute or the disk is nearly full")
)
