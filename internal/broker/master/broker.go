// Package master implements messaging: connections, destinations, subscriptions, dispatch,
// acknowledgements, transactions, dead letter queues and limits. It is independent of the client
// protocols and of how the store is replicated.
//
//	protocol ─ Conn.Send ─ Subscription.Ack ─ Tx.Commit      (any goroutine of the protocol)
//	               │ admission, one pipeline per connection
//	               ▼
//	          Store.Propose … applied … done                 (the goroutine that applies the log)
//	               │ arrivals, settlements: events
//	               ▼
//	          shard: queue.Machine of each mailbox           (one goroutine per shard)
//	               │ effects
//	               ▼
//	          Outlet.Deliver, loader, Store.Propose
//
// A Broker serves clients only while its node is master: call Start on promotion and Stop on
// demotion. Stop discards all state in memory, including dispatch state, non-persistent messages
// and temporary destinations, unless HandOver has passed them on. DESIGN.md describes the design.
package master

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Config configures a Broker. Store is required. The zero value of every other field selects a
// default.
type Config struct {
	Name     string
	URL      string // the URL at which clients reach the broker; used in advisories
	Policies policy.Set
	Rates    limits.Rates
	Access   func() *access.Guard // returns the current users and permissions, never nil; a nil function disables access control
	Limits   Limits
	Bin      Bin
	Store    Store
	Spill    Spill            // disk storage for non-persistent backlogs; if nil, they stay in memory within Limits.Memory
	Room     func() FreeSpace // returns the free disk space; if nil, only Limits apply
	Leased   func() bool      // reports whether this node may deliver and confirm now; nil means always
	Now      func() time.Time // wall time, for expiry; nil: time.Now
	Logger   *slog.Logger
	Shards   int         // number of event loops; default 4
	Observe  func(Event) // receives every Event; must not block

	// LoggedIn is called once for each login, with its final outcome. refused is nil for an
	// accepted login. LoggedIn must not block, and may be nil.
	LoggedIn func(info broker.ConnInfo, refused error)
	// OperatorMaySend reports whether a console user, as recorded by WithOperator, may still send
	// messages. nil means that there is no console.
	OperatorMaySend func(record string) bool
	// OperatorPrincipal returns the permissions that also apply to the user of such a record, or nil. It may be nil.
	OperatorPrincipal func(record string) *broker.Principal
	// OperatorRefresher is access.Guard.Refresher for such a record. nil means that Access has all console users.
	OperatorRefresher func(record string) func(context.Context) (string, error)

	// MembersUpgraded reports whether every member of the cluster is known to read store.FormatLevel. nil means that
	// there are no other members.
	MembersUpgraded func() bool

	Destinations    []message.Destination // queues and topics that Start creates
	Virtual         policy.Virtual
	SelectorCache   SelectorCache
	Statistics      StatisticsPlugin
	NoScheduler     bool // ignore the AMQ_SCHEDULED_* properties
	MaxRepeat       int  // limit for the repeats of one scheduled message; 0: no limit
	NoAdvisories    bool
	AdviseAnonymous bool // producers without a destination cause advisories
	UserIDs         bool // each message names the user who sent it; a sender can never name a user itself
	NoDurables      bool // durable subscriptions are refused

	GCPeriod     time.Duration    // time between two scans for inactive destinations; 0: no scans
	GCSweep      int              // limit for the destinations that one scan deletes; 0: no limit
	IdleDurables time.Duration    // a durable subscription is deleted after it has been offline for this long; 0: never
	TempGrace    time.Duration    // how long after Start messages are kept for an unknown temporary destination; 0 if clients do not recreate temporary destinations after a failover
	History      *history.History // of the stored messages; nil if the node keeps none
	TraceBytes   int64            // memory for the message events that the log lacks; 0: 8 MiB; negative: no trace
	TraceTerm    *trace.Term      // keeps the history after Stop; may be nil
	RecoveryID   string           // identifies the cluster's last restore, recovery or promotion; empty: there was none
	LoginRecord  string           // names a cluster record that a new RecoveryID deletes, because it may have been revoked since
	Stamp        policy.Stamp
	Force        Persistence

	// MasterID identifies one Start to the edges, and must be in its term record; see MarkTerm. With
	// 0, ServeEdge refuses all edges. With Gated, the broker serves only after AwaitEdges.
	MasterID uint64
	Gated    bool
}

// Persistence overrides the delivery mode that senders choose.
type Persistence uint8

// The values of Persistence.
const (
	AsSent Persistence = iota
	AlwaysPersistent
	NeverPersistent
)

// A Broker serves connections while its node is master. It is safe for concurrent use.
type Broker struct {
	cfg  Config
	host *broker.Host

	mu struct {
		sync.Mutex
		master *master
	}
}

// New returns a broker. The broker refuses connections until Start is called.
func New(cfg Config) *Broker {
	cfg = cfg.withDefaults()
	return &Broker{cfg: cfg, host: cfg.Host()}
}

// Host returns the settings that an edge of the same node needs.
func (cfg Config) Host() *broker.Host {
	cfg = cfg.withDefaults()
	return &broker.Host{
		Access: cfg.Access, LoggedIn: cfg.LoggedIn, Logger: cfg.Logger, Now: cfg.Now,
		Budget: cfg.Limits.Budget, MessageSize: cfg.Limits.MessageSize,
		Scheduler: !cfg.NoScheduler, Statistics: cfg.Statistics.Enabled, PathSeparators: cfg.Virtual.PathSeparators,
	}
}

func (cfg Config) withDefaults() Config {
	cfg.Limits = cfg.Limits.withDefaults()
	if cfg.Leased == nil {
		cfg.Leased = func() bool { return true }
	}
	if cfg.MembersUpgraded == nil {
		cfg.MembersUpgraded = func() bool { return true }
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Shards <= 0 {
		cfg.Shards = 4
	}
	if cfg.Virtual.Topics == nil {
		cfg.Virtual.Topics = []policy.VirtualTopic{policy.DefaultVirtualTopic()}
	}
	if cfg.LoggedIn == nil {
		cfg.LoggedIn = func(broker.ConnInfo, error) {}
	}
	if cfg.Observe == nil {
		cfg.Observe = func(Event) {}
	}
	return cfg
}

// Start begins a term as master. It raises the format level if necessary, reads the list of queues from
// the store, and starts the event loops, which run until Stop is called or ctx ends. The leader's term
// record must have been applied.
func (b *Broker) Start(ctx context.Context) error {
	if b.cfg.Store == nil {
		return errors.New("start broker: Config.Store is nil")
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.master != nil {
		return errors.New("start broker: already running")
	}
	ms, err := newMaster(ctx, b)
	if err != nil {
		return err
	}
	b.mu.master = ms
	return nil
}

// PrepareStop announces that connections are about to be closed because Stop follows. Subscriptions
// that would end with their last consumer are then kept for the next master.
func (b *Broker) PrepareStop() {
	if ms := b.current(); ms != nil {
		ms.stopping.Store(true)
		ms.demoted.Store(true)
	}
}

// Stop ends the term as master. It closes the Outlet of every connection with err, discards all
// state that is only in memory, and waits for the event loops to exit.
func (b *Broker) Stop(err error) {
	b.mu.Lock()
	ms := b.mu.master
	b.mu.master = nil
	b.mu.Unlock()
	if ms != nil {
		ms.stop(err)
	}
}

// Leased reports whether this node may deliver and confirm at this moment. An Outlet checks it
// again just before it writes to the socket [M8].
func (b *Broker) Leased() bool { return b.cfg.Leased() }

// Name returns the broker's name.
func (b *Broker) Name() string { return b.cfg.Name }

func (b *Broker) current() *master {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.master
}

// LogIn implements broker.Broker.
func (b *Broker) LogIn(info broker.ConnInfo) (*broker.Login, error) {
	ms := b.current()
	if ms == nil {
		return nil, broker.NotServing()
	}
	return b.host.LogIn(ms.ctx, info)
}

// Connect implements broker.Broker.
func (b *Broker) Connect(info broker.ConnInfo, out broker.Outlet) (broker.FullConn, error) {
	ms := b.current()
	if ms == nil {
		return nil, broker.NotServing()
	}
	return b.host.Connect(ms.ctx, info, out, ms.conns.connectDirect)
}

// SetRecord sets a cluster record, or deletes it if value is empty, and waits until this node has applied the
// change. Every node reads it with store.Store.Record.
func (b *Broker) SetRecord(ctx context.Context, name, value string) error {
	ms := b.current()
	if ms == nil {
		return broker.NotServing()
	}
	var batch store.Batch
	batch.SetRecord(name, value)
	_, err := ms.proposeAndWait(ctx, "set the cluster record "+name, &batch, nil)
	return err
}

// Record returns the value of a cluster record, or "".
func (b *Broker) Record(name string) string { return b.cfg.Store.Record(name) }

// A Writer proposes batches of operations. done is called once for each batch, in the order of the
// proposals, on the goroutine that applies the log. It must return quickly.
type Writer interface {
	Propose(b *store.Batch, done func(store.Result, error))
}

// A Directory lists the stored queues and the entries of the bin.
type Directory interface {
	Queues() []store.QueueInfo
	Queue(id store.QueueID) (store.QueueInfo, bool)
	Lookup(kind store.Kind, name string) (store.QueueInfo, bool)
	InBin() []store.QueueInfo
	Discarded(id store.QueueID) (store.QueueInfo, bool)
}

// A Reader reads pending messages, in order.
type Reader interface {
	Load(q store.QueueID, after store.Pos, n, maxBytes int) ([]store.Stored, error)
	Body(q store.QueueID, st *store.Stored) ([]byte, error)
}

// A JobReader reads scheduled messages in the order of their due times.
type JobReader interface {
	Jobs(after store.JobPos, n, maxBytes int) ([]store.Job, error)
	Job(id store.JobID) (store.Job, error)
	JobBody(j *store.Job) ([]byte, error)
	LastJob() store.JobID
}

// A Ledger reports the stored XA branches.
type Ledger interface {
	Branch(store.Xid) store.Branch
	Branches() []store.Branch
	Touches(store.Xid) []store.Touch
	Uses(store.Xid) []store.Use
	PreparedBody(*store.Touch) ([]byte, error)
}

// A KeyReader looks up the stored keys for duplicate detection.
type KeyReader interface {
	HasSequence(producer string, sequence uint64) (known, seen bool)
	HasSentID(id string) bool
	HasVariant(producer string, sequence uint64, id string) bool
}

// A LogState reports the last applied entry, the last two term records, the format level, the last erasure and the cluster records.
type LogState interface {
	Applied() (index wal.Index, term uint64, membership []byte)
	TermIndex() wal.Index
	PreviousTermIndex() wal.Index
	Level() uint64
	LastErasure() wal.Index
	Record(name string) string
}

// Store is the broker's interface to the durable state. store.Store documents the methods.
type Store interface {
	Writer
	Directory
	Reader
	JobReader
	Ledger
	KeyReader
	LogState
	Usage() store.Usage
	Damage() store.Damage
	CountHoles() (int, error)
	CountPlaceholders(store.QueueID) (int, error)
}
