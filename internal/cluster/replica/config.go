package replica

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/wallclock"
	"github.com/quorate/quorate/internal/storage/wal"
)

var (
	// ErrRefused means that a proposal never entered the log. It has no effect and never will.
	ErrRefused = errors.New("proposal refused: not the leader")
	// ErrTooLarge wraps ErrRefused. The batch does not fit into one entry.
	ErrTooLarge = fmt.Errorf("%w (batch is larger than an entry)", ErrRefused)
	// ErrUnknown means that the node lost leadership while the proposal was in the log. The
	// proposal may or may not take effect. This error is never reported to a client.
	ErrUnknown = errors.New("outcome of the proposal is unknown")
	// ErrNotLeader is returned by operations that only the leader can perform.
	ErrNotLeader = errors.New("not the leader")
	// ErrStopped is returned after Run has returned.
	ErrStopped = errors.New("node is stopped")
	// ErrFounded means that the node cannot bootstrap because it already belongs to a cluster.
	ErrFounded = errors.New("node already belongs to a cluster")
)

// Machine is the state machine that the log drives. All methods except Low and Applied are called
// by one goroutine at a time.
type Machine interface {
	// Applied returns the log position and membership of the durable state, at open or after
	// Restore. An empty state returns 0, 0, nil.
	Applied() (index wal.Index, term uint64, membership []byte)
	// Apply applies one batch and returns its result. offset is the position of batch within the
	// entry's data. Apply must be deterministic and accept any input. batch is immutable and may be
	// retained.
	Apply(index wal.Index, term uint64, offset int, batch []byte) any
	// Settle marks the entry at index as completely applied. If membership is not nil, it is stored
	// with the state.
	Settle(index wal.Index, term uint64, membership []byte)
	// Low returns the index up to which the state does not need the log. It is safe for concurrent
	// use.
	Low() wal.Index
	// Checkpoint writes a durable copy of the state into the new directory dir, and returns the log
	// position of the copy.
	Checkpoint(dir string) (index wal.Index, term uint64, membership []byte, err error)
	// Restore replaces the state with the checkpoint in dir. It verifies the checkpoint and then
	// switches to it by replacing one pointer file. dir may be moved or removed.
	Restore(dir string) error
}

// A Preparer is a Machine that can do the slow part of Restore in advance. With any other Machine,
// installing a snapshot blocks all other work, including votes.
type Preparer interface {
	// Prepare verifies and opens the checkpoint in dir, so that Restore of the same dir only has to
	// switch to it. Prepare runs concurrently with the other methods.
	Prepare(ctx context.Context, dir string) error
	// Lasting returns the paths of the current state's immutable files. If a snapshot contains the
	// same files, they are hard-linked instead of transferred.
	Lasting() ([]string, error)
	// Abandon discards the result of Prepare, if any.
	Abandon() error
}

// Limits bounds a node's resources and timeouts. A zero field selects the default given in its
// comment.
type Limits struct {
	SegmentBytes  int64         // size of a log segment; 64 MiB
	LogBytes      int64         // log kept for slaves that are down; 256 MiB
	CatchUpBytes  int64         // log kept while a slave receives a snapshot and catches up; 1 GiB
	InFlightBytes int64         // bytes proposed but not yet applied; 32 MiB
	CacheBytes    int64         // recent entries that stay in memory; 40 MiB
	UnsentBytes   int64         // entries that wait to be sent to one node; 64 MiB
	AppendSlow    time.Duration // a leader gives way to faster nodes if an append is not durable after this time; 2 s
	AppendDead    time.Duration // the node then fails, if the others can continue without it; 10 s
	Unfit         time.Duration // how long a node is not eligible for election after a slow append; 30 s
	Surplus       time.Duration // downtime after which a spare node replaces a member; 10 min, negative for never
}

func (l Limits) withDefaults() Limits {
	set := func(p *int64, d int64) {
		if *p == 0 {
			*p = d
		}
	}
	set(&l.SegmentBytes, 64<<20)
	set(&l.LogBytes, 256<<20)
	set(&l.CatchUpBytes, 1<<30)
	set(&l.InFlightBytes, limits.InFlightMemory.Base)
	set(&l.CacheBytes, limits.LogMemory.Base)
	set((*int64)(&l.AppendSlow), int64(timing.Timeout(2*time.Second)))
	set((*int64)(&l.AppendDead), int64(timing.Timeout(10*time.Second)))
	set((*int64)(&l.Unfit), int64(30*time.Second))
	set((*int64)(&l.Surplus), int64(10*time.Minute))
	return l
}

// Config configures a Node.
type Config struct {
	Dir        string   // the node's directory; the Machine may use a subdirectory with a name of its own
	FS         vfs.FS   // nil means vfs.Default
	MemberName string   // this node's member name
	Replicas   int      // number of voters that the cluster should have
	Names      []string // names of all members, if the configuration lists them
	Broker     string   // broker name, the same on all nodes; not compared if empty
	Weight     int      // election preference when several nodes could become leader

	Token     string // shared secret that every peer must prove, and that approves its key
	Bind      string // host:port for incoming replication connections
	Advertise string // host or host:port that other nodes dial; empty means the bound address
	Network   link.Network

	TLS         *tls.Config // the operator's certificates for replication connections, or nil; see link.Config
	TLSName     string
	TLSOptional bool

	Streams map[string]StreamHandler // handlers for the streams that peers open, by kind

	Machine Machine
	Gossip  Gossip // optional
	Logger  *slog.Logger
	Limits  Limits
	Clock   *wallclock.Clock // compared with those of the other nodes; nil means the machine's

	// Reads is the highest format level that Machine can read, which this node reports to the others.
	// A peer that reports less than MinReads is refused.
	Reads, MinReads uint64
	// Level returns the format level that the log has recorded. A peer that reports less is refused too. It may be nil.
	Level func() uint64

	// Suspect is called when a snapshot has failed in a way that damaged files of the Machine would
	// explain. It must not block, and may be nil.
	Suspect func()

	// Settings returns a short text for each report, which the other nodes see in PeerStatus. The
	// text is opaque to this package. Settings must not block, and may be nil.
	Settings func() string
}
