package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/cluster/wallclock"
	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// ID is a node's raft ID. It is created with the store directory.
type ID = link.ID

// A Node is one replica. Create it with Open and start it with Run.
type Node struct {
	appended appendCounter

	cfg     Config
	fs      vfs.FS
	log     *slog.Logger
	master  *slog.Logger // master and slave log under ActiveMQ's logger names
	slave   *slog.Logger
	wal     *wal.Log
	mesh    *link.Mesh
	address string
	lock    io.Closer
	seed    nodekey.Seed
	key     *nodekey.Key

	self         self
	mark         watermarkFile
	history      committedHistory
	stages       stages
	inbox        inbox
	props        proposals
	lease        lease
	writer       writer
	applier      applier
	loop         *loop
	incarnations incarnations
	fingerprints fingerprintCache
	record       []byte // the bootstrap record read at open

	trusted     atomic.Pointer[membership.Table] // the latest table with a Trust; nil if there is none
	disk        atomic.Pointer[Disk]             // see SetDisk
	serving     atomic.Pointer[string]           // see SetServing
	edge        atomic.Pointer[Edge]             // see SetEdge
	unrepaired  atomic.Bool
	retainAbove atomic.Uint64 // see KeepLog
	expired     atomic.Uint64 // see ExpireLog
	logCeiling  atomic.Int64  // see LimitLog

	flushes, commits Histogram // see Latencies

	probation   atomic.Bool // an operator chose this node for a recovery, and it has not served yet
	fenced      atomic.Bool // the file SUCCEEDED exists or is being written
	campaigning atomic.Bool // a call of Campaign is queued or running on the loop

	mu struct {
		sync.Mutex
		view          view
		peers         map[ID]*peer
		changed       chan struct{}
		unfit         string
		preference    Preference
		unfitUntil    time.Duration
		failed        error
		predecessors  []Predecessor
		incoming      incoming
		leaderEnds    []reportedEnd
		bootstrapAcks map[ID]chan struct{}
		refusals      refusals
		downSince     map[ID]time.Duration // for nodes that this node never saw: the link.Now() at which they went down, as reported by peers
		addrs         []string             // peer addresses from the election driver
		learnedAddrs  []string             // member addresses learned from hellos and missing from addrs
	}

	snapshotTasks sync.WaitGroup
	stop          context.CancelFunc // stops the goroutines that Run started
	stopping      context.Context
	stopped       chan struct{}
}

const (
	masterComponent = "org.apache.activemq.leveldb.replicated.MasterLevelDBStore"
	slaveComponent  = "org.apache.activemq.leveldb.replicated.SlaveLevelDBStore"
)

// Open opens the identity, the log and the replication port of the node in cfg.Dir. cfg.Machine
// must be open. Nothing runs until Run is called. Open also checks whether the node has lost
// acknowledged entries; see open.go.
func Open(cfg Config) (*Node, error) {
	cfg.Limits = cfg.Limits.withDefaults()
	if cfg.FS == nil {
		cfg.FS = vfs.Default
	}
	if cfg.Clock == nil {
		cfg.Clock = wallclock.New(time.Now)
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	n := &Node{
		cfg:     cfg,
		fs:      cfg.FS,
		log:     cfg.Logger.With("component", "replica"),
		master:  cfg.Logger.With("component", masterComponent),
		slave:   cfg.Logger.With("component", slaveComponent),
		stopped: make(chan struct{}),
	}
	n.stopping, n.stop = context.WithCancel(context.Background())
	n.mu.changed = make(chan struct{})
	n.mu.peers = make(map[ID]*peer)
	n.mu.bootstrapAcks = make(map[ID]chan struct{})
	n.mu.refusals.init()
	n.mu.incoming.staged = true // an earlier run may have left files
	n.initStages()
	n.mark.init(n)
	n.props.init(n)
	n.disk.Store(&Disk{Room: spaceUnknown})
	n.serving.Store(new(string))
	n.edge.Store(new(Edge))
	n.KeepLog(noIndex)
	n.LimitLog(spaceUnknown)
	n.lease.init()
	if err := n.open(); err != nil {
		n.stop()
		n.release()
		return nil, fmt.Errorf("open replica in %s: %w", cfg.Dir, err)
	}
	return n, nil
}

func (n *Node) open() error {
	if err := disk.MakeDir(n.fs, n.cfg.Dir, 0o750); err != nil {
		return err
	}
	lock, err := n.fs.Lock(n.path("LOCK"))
	if err != nil {
		return err
	}
	n.lock = lock
	if err := Finished(n.fs, n.cfg.Dir); err != nil {
		return err
	}
	start, err := n.loadState()
	if err != nil {
		return err
	}
	if err := errors.Join(n.openKey(), n.openTrust()); err != nil {
		return err
	}
	n.probation.Store(n.startsOnProbation(start))
	n.writer.init(n)
	n.applier.init(n, start.applied)
	if n.loop, err = newLoop(n, start); err != nil {
		return err
	}
	if fenced, err := n.hasMarker(fileSucceeded); err != nil {
		return err
	} else if fenced {
		n.fenced.Store(true)
		n.fail(n.errSucceeded())
	}
	if _, diverged, err := Diverged(n.fs, n.cfg.Dir); err != nil {
		return err
	} else if diverged {
		n.fail(n.errDiverged())
	}
	return n.listen()
}

func (n *Node) path(elem ...string) string {
	return n.fs.PathJoin(append([]string{n.cfg.Dir}, elem...)...)
}

// Run runs the node until ctx is done. If the disk fails, the node leaves raft, but Run continues
// so that the status can show the reason. Run returns ctx's error or the error that stopped the
// mesh. A node can be run only once.
func (n *Node) Run(ctx context.Context) error {
	defer close(n.stopped)
	defer context.AfterFunc(ctx, n.stop)()
	n.stages.loop.round, n.stages.writer.round, n.stages.applier.round = n.loop.round, n.writer.round, n.applier.round
	n.stages.start()
	writer := make(chan struct{})
	go func() {
		defer close(writer)
		var marks sync.WaitGroup
		marks.Go(func() { n.mark.run(n.stopping) })
		<-n.stopping.Done()
		n.stages.writer.end()
		marks.Wait()
		n.saveHistory()
		n.mark.stop()
	}()
	var wg sync.WaitGroup
	wg.Go(func() { n.loop.run(n.stopping) })
	wg.Go(func() { n.watch(n.stopping) })
	err := n.mesh.Run(n.stopping)
	n.stop()
	n.stages.applier.end()
	wg.Wait()
	n.snapshotTasks.Wait()
	n.props.finish()
	n.closeAfterWriter(writer)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// Close releases a node that was opened and never run.
func (n *Node) Close() error {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	select {
	case <-n.stopped:
	default:
		_ = n.Run(ctx)
	}
	return nil
}

// closeAfterWriter waits for the writer and closes the log. If the disk hangs, it
// waits only briefly, because the writer may be blocked and the process must be able to
// exit. Nothing depends on the writes of a failed node.
func (n *Node) closeAfterWriter(writer <-chan struct{}) {
	timeout := time.NewTimer(n.cfg.Limits.AppendDead)
	defer timeout.Stop()
	if errors.Is(n.failure(), ErrStalled) {
		timeout.Reset(tickInterval)
	}
	select {
	case <-writer:
		if master := n.loop.leader; master != 0 && master != n.self.id() {
			_ = n.noteLoss(master)
		}
		n.storeCommit()
		n.release()
	case <-timeout.C:
		n.log.Error("The disk still hangs; stopping without closing the log")
	}
}

func (n *Node) release() {
	n.mark.close()
	if n.wal != nil {
		if err := n.wal.Close(); err != nil {
			n.log.Warn("Cannot close the log", "error", err)
		}
	}
	if n.lock != nil {
		_ = n.lock.Close()
	}
}

// do runs f on the loop and returns its error.
func (n *Node) do(f func(*loop) error) error {
	done := make(chan error, 1)
	n.inbox.call(func(l *loop) { l.reply(done, f(l)) })
	select {
	case err := <-done:
		return err
	case <-n.stopped:
		return ErrStopped
	}
}

// reply sends err to done at the end of the turn. done must be buffered.
func (l *loop) reply(done chan<- error, err error) {
	l.replies = append(l.replies, func() { done <- err })
}

// Address returns the replication address that other nodes should dial.
func (n *Node) Address() string { return n.address }

// Entry returns the data of a committed entry. The caller must not modify it.
func (n *Node) Entry(i wal.Index) ([]byte, error) {
	es, err := n.wal.Entries(i, i+1, 0)
	if err != nil {
		return nil, err
	}
	return es[0].Data, nil
}

// ForgetLeader makes a follower forget its leader. It has no effect while the leader's lease depends on
// this node; see lease.go.
func (n *Node) ForgetLeader() { n.inbox.call(func(l *loop) { l.forget() }) }

// Campaign makes the node forget its leader and start an election. An unnecessary call is harmless,
// because the election begins with a pre-vote.
//
// Campaign has no effect while an earlier call is pending. Raft reads all unapplied entries before each
// campaign, so retries that accumulate during a slow read would keep the loop from applying them.
func (n *Node) Campaign() {
	if n.campaigning.Swap(true) {
		return
	}
	n.inbox.call(func(l *loop) {
		defer n.campaigning.Store(false)
		l.campaign()
	})
}

// Table returns the applied member table, or nil if the node belongs to no cluster.
func (n *Node) Table() *membership.Table { return n.Status().Table }
