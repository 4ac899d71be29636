package backup

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"time"

	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/wal"
)

// A Source is a node that is copied.
type Source interface {
	// Begin makes a checkpoint. It stays until End, or until nobody has read it for a minute.
	Begin(ctx context.Context) (Shot, error)
	// Read returns a file of a checkpoint, as long as Shot says.
	Read(ctx context.Context, checkpointID, file string) (io.ReadCloser, error)
	End(ctx context.Context, checkpointID string) error
	// Log returns committed entries from one on. What is behind them is kept for the reader
	// of that name, within the limit of the node's log. ErrCut: they are gone. A node that
	// has not got so far says so in Last.
	Log(ctx context.Context, from wal.Index, reader string) (Part, error)
}

// A Shot is a checkpoint of a node: its state at one entry of the log.
type Shot struct {
	ID       string    `json:"id,omitempty"`
	Broker   string    `json:"broker"`
	Node     string    `json:"node"`
	Cluster  string    `json:"cluster"` // its identity, in hexadecimal digits
	Version  string    `json:"version"` // of the program
	Position wal.Index `json:"position"`
	Term     uint64    `json:"term"`
	Time     time.Time `json:"time"`
	Files    []File    `json:"files"`
}

// A File is one of a checkpoint.
type File struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	// Origin tells a file that never changes from all others: two with the same origin have
	// the same bytes. Empty for one that changes.
	Origin string `json:"origin,omitempty"`
	SHA256 string `json:"sha256,omitempty"` // in a copy
}

// A Part is a part of a node's log.
type Part struct {
	Cluster string // as in a Shot
	Stale   bool   // the node does not hear what others commit: there may be more than Last
	Entries []wal.Entry
	Before  uint64    // term of the entry before them; of no meaning above Last
	Last    wal.Index // the last that the node knows to be committed …
	Time    time.Time // … at this time
	Marks   []Mark    // when which of the entries had been committed
}

// Follows returns why a part does not go on behind an entry of a cluster, if it does not. It is
// ErrCut where it never will: two histories may have the same terms.
func (p *Part) Follows(cluster string, at wal.Index, term uint64) error {
	switch {
	case p.Cluster != cluster:
		return fmt.Errorf("%w: it is that of another cluster now, which was restored or recovered", ErrCut)
	case p.Last < at:
		return fmt.Errorf("%w: it has got to entry %d only, not to %d", ErrBehind, p.Last, at)
	case p.Before != term:
		return fmt.Errorf("%w: entry %d is another one there", ErrCut, at)
	}
	return nil
}

// CameOutOf reports whether a cluster is another one, or was made out of it by a person who restored,
// recovered or promoted it. Machines that were installed anew found one that was not.
func CameOutOf(cluster, former string) bool {
	a, aerr := hex.DecodeString(cluster)
	b, berr := hex.DecodeString(former)
	return cluster == former || aerr == nil && berr == nil && len(a) == 16 && len(b) == 16 && seat.Succeeds([16]byte(a), [16]byte(b))
}

// A Mark says that an entry was the last committed one at a time.
type Mark struct {
	Position wal.Index
	Time     time.Time
}

// end gives up a checkpoint, also where ctx is over. A node that does not answer gives it up itself.
func endCheckpoint(ctx context.Context, src Source, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	_ = src.End(ctx, id)
}
