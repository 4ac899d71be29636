package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/scrub"
	"github.com/quorate/quorate/internal/storage/store"
)

// The store repairs damaged messages by itself, from the peers that this file supplies. After any
// other damage, the node sets its state aside, restarts and receives a snapshot. [internal/storage/store/DESIGN.md]
const (
	streamRepair = "repair" // see store.Store.Answer
	streamIntact = "intact" // see confirmIntact

	repairPoll = time.Second
	// replaceTurn is the time after a master has let one slave replace its state, in which it lets no
	// other. By then, the first slave shows as down or behind.
	replaceTurn = 10 * time.Second
)

// errReplaceState makes Run set the state aside when the store is closed.
var errReplaceState = fmt.Errorf("replace the damaged state: %w", ErrAgain)

type repairState struct {
	linked   atomic.Bool            // Node.replica is set
	suspect  atomic.Bool            // the files of the store should be checked soon
	aside    atomic.Bool            // the state was set aside, and the node has not caught up since
	replaced atomic.Uint64          // 1 once it has
	obstacle atomic.Pointer[string] // why the state is not replaced yet
	discard  discardAttempt

	mu        sync.Mutex
	granted   string // the last slave that was allowed to replace its state
	grantedAt time.Time
	files     []string // damaged log segments and metadata files that confirmRepairs has not yet found repaired
}

func (r *repairState) damagedFiles() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.files)
}

func (n *Node) stateDir() string { return filepath.Join(n.cfg.Store.Dir, disk.StateDir) }

func (n *Node) hasReplicas() bool {
	return n.cfg.Store.Election != config.Alone && n.cfg.Store.Replicas > 1
}

const restoreRemedy = "move the store directory away and restore a backup with quorate restore"

// openStore opens the store. A member of a cluster sets a state aside that is too damaged to open.
func (n *Node) openStore(o store.Options) (*store.Store, error) {
	n.warnMissingState()
	s, err := store.Open(n.stateDir(), o)
	switch {
	case !errors.Is(err, store.ErrCorrupt):
	case !n.hasReplicas():
		err = fmt.Errorf("%w; no other node has a copy: %s", err, restoreRemedy)
	default:
		n.logReplacement(err.Error())
		if err = n.setStateAside(); err == nil {
			s, err = store.Open(n.stateDir(), o)
		}
	}
	_, absent := n.env.FS.Stat(n.stateDir() + disk.DamagedSuffix)
	n.repair.aside.Store(absent == nil)
	return s, err
}

func (n *Node) logReplacement(problem string) {
	n.log.Error("The store is damaged: this node sets its state aside and will resynchronize from the master",
		"error", problem, "directory", n.stateDir()+disk.DamagedSuffix)
}

func (n *Node) setStateAside() error {
	lock, err := n.env.FS.Lock(filepath.Join(n.cfg.Store.Dir, "LOCK"))
	if err != nil {
		return fmt.Errorf("%s is in use: %w", n.cfg.Store.Dir, err)
	}
	return errors.Join(store.SetAside(n.env.FS, n.stateDir()), lock.Close())
}

// repairPeers implements store.Options.Peers.
func (n *Node) repairPeers() (peers []store.Peer) {
	if n.cfg.Store.Election == config.Alone {
		return nil
	}
	var st replica.Status
	if n.repair.linked.Load() {
		st = n.replica.Status()
	}
	failing := func(err error) store.Peer {
		return func(context.Context, []byte) ([]byte, error) { return nil, err }
	}
	select {
	case <-n.halted:
		return []store.Peer{failing(store.ErrClosed)}
	default:
	}
	if st.Leader == 0 || st.Table == nil {
		return []store.Peer{failing(store.ErrNoMaster)}
	}
	for _, s := range repairSources(&st) {
		switch id := replica.ID(s.ID); {
		case s.Vacant || id == st.ID:
		case !slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return p.ID == id && follows(&p, &st) }):
			peers = append(peers, failing(fmt.Errorf("node %s is down", s.Name)))
		default:
			peers = append(peers, func(ctx context.Context, request []byte) ([]byte, error) {
				return n.replica.Call(ctx, id, streamRepair, request)
			})
		}
	}
	return peers
}

// repairSources returns the members, the learners that have caught up, and the master. The table may not list the
// master before the log is replayed, and the replay may wait for the repair.
func repairSources(st *replica.Status) []membership.Member {
	all := slices.Clone(st.Table.Members)
	for _, p := range st.Peers {
		if slices.Contains(st.Learners, p.ID) && follows(&p, st) && p.Founded && !p.Behind {
			all = append(all, membership.Member{ID: uint64(p.ID)})
		}
	}
	if !slices.ContainsFunc(all, func(s membership.Member) bool { return s.ID == uint64(st.Leader) }) {
		all = append(all, membership.Member{Name: masterName(*st), ID: uint64(st.Leader)})
	}
	return all
}

// follows reports whether p has the same master as this node. A peer whose log has diverged has none.
func follows(p *replica.PeerStatus, st *replica.Status) bool {
	return p.Up && p.Reported && p.Leader == st.Leader
}

func (n *Node) answerRepair(_ context.Context, _ string, request []byte) ([]byte, error) {
	return n.store.Answer(request)
}

// damage returns the known damage of the store. Its Problem includes what an operator can do.
func (n *Node) damage() store.Damage {
	d := n.store.Damage()
	d.Repairs += n.repair.replaced.Load()
	switch obstacle := n.repair.obstacle.Load(); {
	case n.repair.aside.Load():
		d.Problem = fmt.Sprintf("the damaged state was moved to %s, and this node needs a snapshot from the master", n.stateDir()+disk.DamagedSuffix)
	case d.Replace && !n.hasReplicas():
		d.Problem += "; no other node has a copy: consume the pending messages if possible, then " + restoreRemedy
	case d.Replace && obstacle != nil:
		d.Problem += "; the repair waits because " + *obstacle + ": start all nodes. If none is intact, restore a backup with quorate restore"
	case d.Lost > 0 && d.Files+d.Missing == 0:
		d.Problem += "; the log lists all of them: delete them with quorate message remove, queue purge or subscription delete"
	}
	return d
}

// linkRepair connects the repair to the replica, which is open and does not run yet.
func (n *Node) linkRepair() {
	shared := n.replica.Status().Damage != "" && n.store.Usage().Retained > 0 // the store may use a file of the damaged log
	n.repair.suspect.Store(shared)
	n.replica.SetUnrepaired(shared || n.store.Damage().Problem != "")
	n.repair.linked.Store(true)
}

// runRepair handles the damage that the store cannot repair. It returns errReplaceState or errDiscardState,
// or nil when ctx is done.
func (n *Node) runRepair(ctx context.Context) error {
	kept, logged := n.repair.aside.Load(), ""
	var nextConfirmation time.Time
	for timing.Sleep(ctx, repairPoll) == nil {
		if began := time.Now(); !began.Before(nextConfirmation) {
			n.confirmRepairs(ctx)
			nextConfirmation = began.Add(scrubPauseFactor * time.Since(began))
		}
		if n.repair.suspect.Swap(false) {
			_ = n.checkFiles(ctx) // the store has the findings
		}
		st, d := n.replica.Status(), n.store.Damage()
		n.replica.SetUnrepaired(d.Problem != "" || len(n.repair.damagedFiles()) > 0)
		switch {
		case n.stopRequested():
		case d.Replace && errors.Is(st.Failed, store.ErrCorrupt): // the failed store could not install a snapshot, so the quorum has lost this node already
			n.logReplacement(d.Problem)
			return errReplaceState
		case st.Failed != nil:
		case d.Replace:
			err := n.mayReplaceState(ctx, &st)
			if err == nil || n.logOverflows(&st) {
				n.logReplacement(d.Problem)
				return errReplaceState
			}
			if errors.Is(err, errCheckAgain) {
				continue
			}
			if n.repair.obstacle.Store(new(err.Error())); err.Error() != logged && ctx.Err() == nil {
				logged = err.Error()
				n.log.Error("The damaged store cannot be repaired now", "reason", n.damage().Problem)
			}
		case n.logOverflows(&st):
			n.replica.Leave(fmt.Errorf("the log cannot be truncated: %w", n.store.Failed()))
		case n.stateBlocksSnapshot(&st):
			if n.mayDiscardState(ctx, &st) {
				return errDiscardState
			}
		case kept && st.Table != nil && st.Leader != 0 && st.Behind+st.Damage == "" && n.store.Failed() == nil:
			if n.repair.aside.Swap(false) {
				n.repair.replaced.Store(1)
			}
			kept = d.Problem != "" || n.env.FS.RemoveAll(n.stateDir()+disk.DamagedSuffix) != nil
		}
	}
	return nil
}

// repairReplicaFile starts the repair of a log segment or a metadata file.
func (n *Node) repairReplicaFile(path string, err error) {
	n.repair.mu.Lock()
	if !slices.Contains(n.repair.files, path) {
		n.repair.files = append(n.repair.files, path)
	}
	n.repair.mu.Unlock()
	n.replica.SetUnrepaired(true)
	n.replica.Damaged(path, err)
}

// confirmRepairs reads the replica's files again if any is being repaired. A repair is complete when
// the file is intact or no longer in use.
func (n *Node) confirmRepairs(ctx context.Context) {
	repaired := n.repair.damagedFiles()
	if len(repaired) == 0 {
		return
	}
	err := n.replica.Scrub(scrub.NewPass(ctx, requestedRate, func(path string, err error) {
		if i := slices.Index(repaired, path); i >= 0 {
			repaired = slices.Delete(repaired, i, i+1)
		} else {
			n.repairReplicaFile(path, err)
		}
	}))
	if err != nil { // the scrubber logs it
		return
	}
	n.repair.mu.Lock()
	defer n.repair.mu.Unlock()
	for _, path := range repaired {
		if i := slices.Index(n.repair.files, path); i >= 0 {
			n.repair.files = slices.Delete(n.repair.files, i, i+1)
			n.log.Warn("The damaged or missing file is repaired", "file", path)
		}
	}
}

// logOverflows reports whether a slave whose store has failed must stop storing entries. Until then
// it helps the quorum, but it can drop none of them.
func (n *Node) logOverflows(st *replica.Status) bool {
	s := &n.cfg.Store
	return n.store.Failed() != nil && st.Leader != 0 && st.Role != replica.Leader && n.replica.LogSize() > s.LogLimit+2*(s.GenerationSize+s.SegmentSize)
}

// mayReplaceState returns nil if the cluster can spare this node, and the master has an intact state.
// A master first transfers leadership to an intact slave, even if the cluster cannot spare it yet: a
// node that is behind may need a snapshot from that slave.
func (n *Node) mayReplaceState(ctx context.Context, st *replica.Status) error {
	needed := quorumWithout(st, st.MemberName)
	if needed != nil && st.Role != replica.Leader {
		return needed
	}
	if n.store.Damage().Missing > 0 && (timing.Sleep(ctx, 2*repairPoll) != nil || !n.store.Damage().Replace) {
		return errCheckAgain // a node that has just returned has supplied the bodies
	}
	intact := func(id replica.ID) error {
		_, err := n.replica.Call(ctx, id, streamIntact, nil)
		if err == nil && n.replica.Status().Term != st.Term {
			return errors.New("the master has changed")
		}
		return err
	}
	if st.Role != replica.Leader {
		err := intact(st.Leader)
		return errors.Join(err, quorumWithout(new(n.replica.Status()), st.MemberName))
	}
	for _, p := range st.Peers {
		if !p.Unfit && n.replica.CanTransfer(p.ID) == nil && intact(p.ID) == nil && n.transferTo(acceptingLoss(ctx), p.MemberName, false) == nil {
			return errCheckAgain
		}
	}
	return cmp.Or(needed, errors.New("no intact slave can become master"))
}

var errCheckAgain = errors.New("the role or the damage has changed")

// quorumWithout returns an error unless the cluster can confirm messages without the given member. A cluster of two
// never can, and needs only the other member: a pause is better than confirming with one usable copy indefinitely.
func quorumWithout(st *replica.Status, member string) error {
	if st.Leader == 0 {
		return errors.New("the cluster has no master")
	}
	if st.Table == nil {
		return nil
	}
	working := 0
	for _, s := range st.Table.Members {
		works := func(p replica.PeerStatus) bool {
			return uint64(p.ID) == s.ID && follows(&p, st) && !p.Behind && !p.Damaged
		}
		if s.Name != member && (s.ID == uint64(st.ID) || slices.ContainsFunc(st.Peers, works)) {
			working++
		}
	}
	if size := len(st.Table.Members); working == 0 || size > 2 && working <= size/2 {
		return errors.New("the cluster would have no quorum without this node")
	}
	return nil
}

// confirmIntact answers a member that wants to give up its state. It returns an error unless this
// node's state can replace it.
func (n *Node) confirmIntact(ctx context.Context, member string, _ []byte) ([]byte, error) {
	if err := errors.Join(n.knownDamage(), n.spare(member, false)); err != nil {
		return nil, err
	}
	if err := errors.Join(n.checkFiles(ctx), n.knownDamage()); err != nil {
		return nil, err
	}
	return nil, n.spare(member, true)
}

func (n *Node) knownDamage() error {
	if d := n.store.Damage(); d.Files+d.Missing > 0 || n.store.Failed() != nil {
		return fmt.Errorf("node %s is damaged too", n.cfg.Store.MemberName())
	}
	return nil
}

// checkFiles reads the files of the store, and starts the repair of the damaged ones.
func (n *Node) checkFiles(ctx context.Context) error {
	return n.store.Scrub(ctx, scrub.NewPass(ctx, requestedRate, n.store.Damaged))
}

// spare returns an error if this node is the master and needs member. With grant, it gives member
// the turn to replace its state.
func (n *Node) spare(member string, grant bool) error {
	st, r := n.replica.Status(), &n.repair
	if st.Role != replica.Leader {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.granted != member && time.Since(r.grantedAt) < replaceTurn {
		return fmt.Errorf("node %s is being repaired", r.granted)
	}
	err := quorumWithout(&st, member)
	if err == nil && grant {
		r.granted, r.grantedAt = member, time.Now()
	}
	return err
}
