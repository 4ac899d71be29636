package backup

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A Source is a node from which backups are taken.
type Source interface {
	// Begin creates a checkpoint. The node keeps it until End is called or it has not been read for
	// a minute.
	Begin(ctx context.Context) (Shot, error)
	// Read opens a file of a checkpoint. The file has the size listed in the Shot.
	Read(ctx context.Context, checkpointID, file string) (io.ReadCloser, error)
	End(ctx context.Context, checkpointID string) error
	// Log returns committed entries, starting at index from. The node retains later entries for the
	// named reader, within the size limit of its log. Log returns ErrCut if the entries have been
	// truncated. If the node's log ends before index from, Part.Last is the index at which it ends.
	Log(ctx context.Context, from wal.Index, reader string) (Part, error)
}

// A Shot describes a checkpoint: the state of a node at one log entry.
type Shot struct {
	ID       string    `json:"id,omitempty"`
	Broker   string    `json:"broker"`
	Node     string    `json:"node"`
	Cluster  string    `json:"cluster"` // cluster ID in hexadecimal
	Version  string    `json:"version"` // version of the program
	Position wal.Index `json:"position"`
	Term     uint64    `json:"term"`
	Time     time.Time `json:"time"`
	Files    []File    `json:"files"`

	Verifiable bool   `json:"verifiable,omitempty"` // the node is a Verifier
	History    []byte `json:"history,omitempty"`    // see replica.Node.History; in a backup, it also covers the archived log
}

// A File describes one file of a checkpoint.
type File struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	// Origin uniquely identifies an immutable file: two files with the same origin have the same
	// contents. It is empty for a mutable file.
	Origin string `json:"origin,omitempty"`
	SHA256 string `json:"sha256,omitempty"` // set only in a backup's manifest
	// EncryptedSHA256 is the checksum of the stored file in an encrypted backup. Size and SHA256
	// describe the decrypted file.
	EncryptedSHA256 string `json:"encryptedSha256,omitempty"`
}

// A Part is a run of consecutive entries from a node's log.
type Part struct {
	Cluster string // as in Shot
	Stale   bool   // the node is not receiving commits, so the cluster may be beyond Last
	Entries []wal.Entry
	Before  uint64    // term of the entry that precedes Entries; undefined if that entry's index is above Last
	Last    wal.Index // last entry that the node knows to be committed
	Time    time.Time // time at which Last was read
	Marks   []Mark    // times at which some of the entries had been committed
}

// Follows returns nil if p continues the log of cluster after the entry with index at and the given
// term. It returns ErrBehind if the node has not reached that entry, and ErrCut if the histories
// differ. The cluster is compared too, because two histories may have the same terms. Follows does not
// notice a term that one cluster has repeated: replica.Conflicts does.
func (p *Part) Follows(cluster string, at wal.Index, term uint64) error {
	switch {
	case p.Cluster != cluster:
		return fmt.Errorf("%w: the log belongs to a different cluster, which was restored or recovered", ErrCut)
	case p.Last < at:
		return fmt.Errorf("%w: it has reached entry %d, but entry %d is needed", ErrBehind, p.Last, at)
	case p.Before != term:
		return fmt.Errorf("%w: entry %d differs on the node", ErrCut, at)
	}
	return nil
}

// DescendsFrom reports whether cluster is the same as former or descends from it through a restore, a
// recovery or a promotion. A cluster that was bootstrapped on reinstalled machines is not a
// descendant.
func DescendsFrom(cluster, former string) bool {
	a, aerr := hex.DecodeString(cluster)
	b, berr := hex.DecodeString(former)
	return cluster == former || aerr == nil && berr == nil && len(a) == 16 && len(b) == 16 && membership.Succeeds([16]byte(a), [16]byte(b))
}

// A Mark records that an entry was the last committed entry at a given time.
type Mark struct {
	Position wal.Index
	Time     time.Time
}

// endCheckpoint releases a checkpoint, even if ctx is canceled. Errors are ignored, because the
// node removes an unread checkpoint itself.
func endCheckpoint(ctx context.Context, src Source, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	_ = src.End(ctx, id)
}
