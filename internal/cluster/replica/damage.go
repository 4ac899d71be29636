package replica

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A node is damaged from the moment when it finds that it has lost flushed data until it has caught up
// with a leader. It keeps its identity, so that damage on several nodes does not cost the quorum. It
// supports only a candidate that has everything that the node may have acknowledged.
//
// damageState is the loop's part of that state. The durable part is in the watermark.
type damageState struct {
	target    Position      // the end of the current leader's log when this node found the leader
	deafUntil time.Duration // link.Now() until which raft gets no message from a peer
	discard   wal.Index     // the log up to here is in damaged files, which are dropped as soon as possible
	reading   map[ID]bool   // the nodes for which entries are being read
	restoring bool          // entries from handleEntries are being written, so commitChanges cannot see them yet
}

// damageText describes the damage for an operator. It is empty if the node is not damaged.
func (m watermark) damageText() string {
	const remedy = ". If no node has them, see quorate cluster recover --help"
	switch {
	case !m.Damaged:
		return ""
	case m.Unknown:
		return "the store was damaged and may lack confirmed messages: this node waits for a master, or for all other nodes" + remedy
	}
	return fmt.Sprintf("the store was damaged: this node waits for a master with the entries up to %d%s", m.Lost.Index, remedy)
}

// mayElect reports whether this node may support a candidate for the given term, which can be itself.
// last is the end of the candidate's log.
func (l *loop) mayElect(candidate ID, term uint64, last Position) bool {
	if l.seekingSuccessor() || l.n.failure() != nil {
		return false
	}
	m := l.n.mark.get()
	if last.Less(m.Lost) {
		return false
	}
	return !m.Unknown || l.bestOfAll(candidate, term, last)
}

// bestOfAll reports whether all voters are connected, and none has or had a later log than the candidate or has
// entered its term. Any absent voter could have the only other copy of an entry that this node has lost.
func (l *loop) bestOfAll(candidate ID, term uint64, last Position) bool {
	missing := l.voters()
	for id := range missing {
		if ID(id) == l.id || l.vacant(id) {
			delete(missing, id)
		}
	}
	cluster, present := l.n.self.get().Cluster, 1
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	for id, q := range l.n.mu.peers {
		r := &q.report
		if !q.up || q.reportedAt < q.since || q.hello.Cluster != cluster && !r.Founded {
			continue
		}
		if id != candidate && (r.Leader != 0 || r.Term >= term || last.Less(later(r.Lost, Position{r.LastTerm, r.LastIndex}))) {
			return false
		}
		delete(missing, uint64(id))
		present++
	}
	// The membership may be among the lost data, so the configured size counts too.
	return len(missing) == 0 && present >= l.n.cfg.Replicas
}

// commitChanges restores a part of a lost commit index before a campaign. A leader proposes a membership
// change only after the previous one is committed, and raft relies on every candidate knowing that.
func (l *loop) commitChanges() {
	var previous, latest wal.Index
	last := lastPosition(l.n.wal)
	for i := wal.Index(l.commit) + 1; i <= last.Index; {
		entries, err := l.n.wal.Entries(i, last.Index+1, maxRead)
		if err != nil {
			_ = storageError("entries", uint64(i), err) // panics unless the writer has dropped the entries
			return
		}
		for _, e := range entries {
			if e.Kind != 0 {
				previous, latest = latest, e.Index
			}
		}
		i += wal.Index(len(entries))
	}
	if previous != 0 {
		l.appendLocally(last, nil, previous)
	}
}

// checkHeartbeat clears the commit index of a heartbeat unless the log is known to match the leader's.
// Raft trusts that index, because it covers only entries that this node has acknowledged. If the log is
// shorter, the node has lost data, for example by a return to a disk snapshot.
func (l *loop) checkHeartbeat(m *pb.Message) {
	last, commit := lastPosition(l.n.wal), wal.Index(m.GetCommit())
	if commit > last.Index || last.Term != m.GetTerm() {
		m.Commit = nil
	}
	if commit <= last.Index {
		return
	}
	if !l.n.mark.get().Damaged {
		l.n.log.Error("The log lacks entries that this node has acknowledged: its disk has lost data or was restored from a copy. The node will get them from the master",
			"last", last.Index, "acknowledged", commit)
		l.n.mark.update(func(w *watermark) { w.Damaged, w.Unknown = true, true })
		l.n.writer.push(writeTask{call: l.n.mark.save})
		l.n.writer.push(writeTask{call: l.n.savePeers})
	}
}

// resetProgress makes the leader forget the acknowledgements of a member that rejects an append which
// it must be able to accept. Raft would never send those entries again.
//
// Raft has no call for this, so the member is removed from the local configuration and added again. A
// placeholder without entries keeps the quorum from shrinking in between.
func (l *loop) resetProgress(rejection *pb.Message) {
	id := rejection.GetFrom()
	pr := l.rn.Status().Progress[id]
	if pr.Match == 0 || rejection.GetIndex() > pr.Match {
		return
	}
	l.n.log.Warn("A slave has lost entries that it had acknowledged: sending them again", "node", l.n.peerName(ID(id)))
	if len(l.conf.GetVotersOutgoing()) > 0 { // a joint configuration permits no other change
		l.stepDown()
		return
	}
	add, placeholder := pb.ConfChangeAddNode, membership.NewID()
	if pr.IsLearner {
		add = pb.ConfChangeAddLearnerNode
	}
	for _, c := range []*pb.ConfChangeSingle{
		change(add, placeholder), change(pb.ConfChangeRemoveNode, id), change(add, id), change(pb.ConfChangeRemoveNode, placeholder),
	} {
		l.rn.ApplyConfChange(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{c}})
	}
	delete(l.catchUp.near, ID(id))
}

// checkHealed ends the damaged state once this node has flushed all entries that it may have
// acknowledged and that can still be committed.
func (l *loop) checkHealed() {
	m, target := l.n.mark.get(), l.damage.target
	if !m.Damaged {
		l.damage.target = Position{}
		return
	}
	leads := l.leaderTerm != nil && l.termCommitted
	if !leads && (target.Term == 0 || m.Flushed.Less(later(target, m.Lost))) {
		return
	}
	l.n.mark.update(func(m *watermark) { m.Damaged, m.Lost, m.Unknown = false, Position{}, false })
	l.n.log.Warn("The damaged store is repaired: this node has caught up", "position", m.Flushed.Index)
	l.n.snapshotTasks.Go(l.n.removeDamagedLogs)
	l.n.writer.push(writeTask{call: l.n.savePeers})
	l.n.writer.push(writeTask{call: func() error {
		defer l.n.notify()
		return l.n.mark.save()
	}})
}

// requestEntries asks all nodes, including this one, for the entries that follow this node's log. If
// several logs are damaged in different places, no node can be elected until one has filled its gaps.
//
// This needs no leader. Index and term identify an entry and all entries before it, so the extended log
// is still a prefix of some leader's log.
func (l *loop) requestEntries() {
	if l.rn == nil || l.leader != 0 || l.table == nil {
		return
	}
	st := l.n.Status()
	if st.Damage == "" && !slices.ContainsFunc(st.Peers, func(p PeerStatus) bool { return p.Up && p.Damaged }) {
		return
	}
	last := lastPosition(l.n.wal)
	l.readEntries(l.id, last)
	led := slices.ContainsFunc(st.Peers, func(p PeerStatus) bool { return p.Up && p.Leader != 0 })
	for _, p := range st.Peers {
		if p.Up && !led {
			l.enterTerm(p.Term) // bestOfAll ignores a candidate that is behind, so raft would not tell it
		}
		if !l.agreement.differs[p.ID] {
			l.n.mesh.Send(p.ID, link.Bulk, binary.AppendUvarint(binary.AppendUvarint([]byte{kindWantEntries}, last.Term), uint64(last.Index)))
		}
	}
}

// readEntries answers requestEntries.
func (l *loop) readEntries(to ID, after Position) {
	if l.rn == nil || l.leader != 0 || l.damage.reading[to] {
		return
	}
	l.damage.reading[to] = true
	l.n.snapshotTasks.Go(func() {
		m := &pb.Message{LogTerm: &after.Term, Index: new(uint64(after.Index)), Entries: fromLog(l.n.entriesAfter(after))}
		l.n.inbox.call(func(l *loop) {
			switch delete(l.damage.reading, to); {
			case len(m.Entries) == 0:
			case to == l.id:
				l.handleEntries(m)
			default:
				head, rest := encodeMessage(m)
				l.n.mesh.SendParts(to, link.Bulk, append([]byte{kindEntries}, head...), rest)
			}
		})
	})
}

// entriesAfter returns entries that follow a position, from the log or from a damaged log.
func (n *Node) entriesAfter(p Position) []wal.Entry {
	const maxBytes = 8 << 20
	var dirs []string
	if n.wal.LastIndex() > p.Index {
		dirs = append(dirs, n.path(disk.LogDir))
	}
	names, _ := n.fs.List(n.path(dirDamaged)) // an intact node has no such directory
	for _, name := range names {
		dirs = append(dirs, n.path(dirDamaged, name))
	}
	for _, dir := range dirs {
		es, err := wal.ReadAfter(n.fs, dir, p.Index, p.Term, maxBytes)
		if err != nil {
			n.log.Debug("Cannot read a log", "directory", dir, "error", err)
		}
		if len(es) > 0 {
			return es
		}
	}
	return nil
}

// handleEntries appends an answer to requestEntries if it still continues the log.
func (l *loop) handleEntries(m *pb.Message) {
	l.ready()
	after := Position{m.GetLogTerm(), wal.Index(m.GetIndex())}
	if l.rn == nil || l.table == nil || l.leader != 0 || len(m.Entries) == 0 || l.damage.restoring || !l.logIsFlushed() || after != lastPosition(l.n.wal) {
		return
	}
	l.enterTerm(m.Entries[len(m.Entries)-1].GetTerm())
	l.n.log.Info("Restoring log entries without a master", "first", after.Index+1, "count", len(m.Entries))
	l.appendLocally(after, m.Entries, 0)
	l.damage.restoring = true
	l.afterWrites(func(l *loop) {
		l.damage.restoring = false
		l.requestEntries()
	})
}

// logIsFlushed reports whether raft's log equals the log on disk.
func (l *loop) logIsFlushed() bool { return l.n.writer.unsynced.Load() == 0 && !l.installing }

// appendLocally passes an append without a sender to raft. The node must have no leader.
func (l *loop) appendLocally(after Position, entries []*pb.Entry, commit wal.Index) {
	l.stepRaft(&pb.Message{Type: pb.MsgApp.Enum(), To: new(uint64(l.id)), Term: new(l.term),
		LogTerm: &after.Term, Index: new(uint64(after.Index)), Entries: entries, Commit: new(uint64(commit))})
	l.ready()
}

// Damaged repairs a log segment or a metadata file of a running node, which the caller found damaged or
// missing. It does not block, and may be called repeatedly.
//
// A metadata file is written again. A damaged log continues in a new segment, and the older segments
// are dropped as soon as the Machine's durable state has their entries. If an entry is needed before
// that and cannot be read, the node fails with wal.ErrCorrupt, and the next Open rebuilds the log.
func (n *Node) Damaged(path string, cause error) {
	n.log.Warn("Repairing a damaged or missing file", "file", path, "error", cause)
	if log := n.path(disk.LogDir); path != log && n.fs.PathDir(path) != log {
		n.inbox.call(func(l *loop) { l.rewriteMeta(n.fs.PathBase(path)) })
		return
	}
	n.writer.push(writeTask{call: func() error {
		if err := n.wal.Abandon(); err != nil {
			return fmt.Errorf("%w: %v; %w", wal.ErrCorrupt, cause, err)
		}
		last := n.wal.LastIndex()
		n.inbox.call(func(l *loop) { l.damage.discard, l.dropped = last, 0 })
		return nil
	}})
}

// flushDiscarded makes the Machine's state durable up to the end of the damaged segments, by requesting
// a checkpoint.
func (l *loop) flushDiscarded() {
	if end := l.damage.discard; l.rn != nil && l.n.cfg.Machine.Low() < end && wal.Index(l.rn.BasicStatus().Applied) >= end {
		l.checkpoints.wanted = true
	}
}

// rewriteMeta writes a metadata file from memory, or removes it if it is only a hint.
func (l *loop) rewriteMeta(name string) {
	n, record := l.n, l.record
	write := func() error { return n.removeMeta(name) }
	switch {
	case name == fileIdentity:
		write = func() error { return n.saveIdentity(n.self.get()) }
	case name == filePeers:
		write = n.savePeers
	case name == fileKey:
		write = n.saveKey
	case name == fileTrust:
		write = n.saveTrust
	case name == fileTerms:
		n.history.unsaved.Store(true)
		return
	case name == fileBootstrap && record != nil:
		write = func() error { return n.writeMeta(name, append([]byte{bootstrapDone}, record...)) }
	case name == fileBootstrap && l.table != nil: // this member runs without the record
	case name == fileRecovery && l.chosen:
		r := recoveryRecord{next: l.table.Cluster, former: l.former, served: l.served, yielded: l.yielded}
		write = func() error { return n.writeRecovery(r) }
	case name != fileLoss && name != filePort && name != fileRecovery:
		return // the watermark checks itself, and a damaged marker is still a marker
	}
	n.writer.push(writeTask{call: write})
}
