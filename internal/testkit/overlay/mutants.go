package overlay

import (
	"fmt"
	"path"
	"strings"
)

// A Mutant plants one bug in the product. In the new text of its patches, the word PLANTED is a
// condition that is true if the mutant is selected. The code must be correct otherwise.
type Mutant struct {
	Name    string // name on the command line
	Bug     string
	Patches []Patch
}

// MutantVariable is the environment variable that selects a mutant by its name.
const MutantVariable = "MUTANT"

// AllMutants returns the patches for one program that contains every mutant.
func AllMutants() (all []Patch) {
	for _, m := range Mutants {
		for _, p := range m.Patches {
			p.New = strings.ReplaceAll(p.New, "PLANTED", fmt.Sprintf("(selectedMutant == %q)", m.Name))
			dir := p.File[:strings.LastIndexAny(p.File, "/:")+1]
			name := path.Base(strings.Replace(dir, "/v3:", "/", 1))
			all = append(all, p, Patch{dir + "mutant.go", "", fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar selectedMutant = os.Getenv(%q)\n", name, MutantVariable)})
		}
	}
	return all
}

// before runs statements before the given code.
func before(file, code, statements string) []Patch {
	return []Patch{{file, code, "if PLANTED { " + statements + " }; " + code}}
}

// skip omits a statement.
func skip(file, statement string) []Patch {
	return []Patch{{file, statement, "if !PLANTED { " + statement + " }"}}
}

// never makes a condition false, and always makes it true.
func never(file, condition string) []Patch {
	return []Patch{{file, condition, "(!PLANTED && (" + condition + "))"}}
}

func always(file, condition string) []Patch {
	return []Patch{{file, condition, "(PLANTED || " + condition + ")"}}
}

// Mutants lists the bugs that the simulation must find.
var Mutants = []Mutant{
	{"minority", "an entry counts as committed when one node has it",
		[]Patch{{"go.etcd.io/raft/v3:quorum/majority.go", "pos := n - (n/2 + 1)", "pos := n - (n/2 + 1); if PLANTED { pos = n - 1 }"}}},
	{"nosync", "the log is not flushed",
		skip("internal/storage/wal/append.go", "if err := w.syncData(l.fs); err != nil {\n		return l.fail(\"sync segment \"+w.seg.name, err)\n	}")},
	{"anyvote", "a node votes for a candidate whose log is behind its own",
		[]Patch{{"go.etcd.io/raft/v3:raft.go", "r.raftLog.isUpToDate(candLastID)", "(r.raftLog.isUpToDate(candLastID) || PLANTED && candLastID.index > 0)"}}},
	{"torn", "a record with a wrong checksum is accepted",
		never("internal/storage/wal/record.go", "checksum(seed, rec) != binary.LittleEndian.Uint32(rec[4:])")},
	{"early", "an entry is confirmed as soon as the master has it in memory",
		[]Patch{{"go.etcd.io/raft/v3:raft.go", "li = r.raftLog.append(cloned...)", "li = r.raftLog.append(cloned...); if PLANTED { r.raftLog.commitTo(li) }"}}},
	{"uncut", "conflicting entries of an old master stay in the log",
		before("internal/storage/wal/append.go", "next, err := l.check(st, entries)", "for len(entries) > 0 && entries[0].Index <= l.mu.last { entries = entries[1:] }")},
	{"ghost", "a node that has lost its log and its watermark keeps its old identity",
		[]Patch{{"internal/cluster/replica/open.go", "ident := membership.NewIdentity(n.cfg.MemberName)", "ident := membership.NewIdentity(n.cfg.MemberName); if PLANTED { ident = n.self.get(); ident.Cluster = [16]byte{} }"}}},
	{"half", "a snapshot is installed in the state but not in the log",
		[]Patch{{"internal/cluster/replica/snapshot_install.go", "if err := n.finishInstall(); err != nil {\n		return err\n	}\n	n.mesh.UpdateSelf()",
			"if PLANTED {} else if err := n.finishInstall(); err != nil {\n		return err\n	}\n	n.mesh.UpdateSelf()"}}},
	{"lease", "the lease outlasts the followers' election timeout",
		before("internal/cluster/replica/lease.go", "return times[len(times)-q] + leaseDuration", "if q > 1 { return times[len(times)-q] + 10*leaseDuration }")},
	{"hasty", "a node responds before it has flushed", append(
		before("internal/cluster/replica/writer.go", "for _, t := range tasks {\n		w.node.deliver(t.msg.GetResponses())\n	}\n	return nil\n", "return nil"),
		before("internal/cluster/replica/writer.go", "if answers && w.dirty {\n		if err := w.flush(); err != nil {", "for _, t := range tasks { w.node.deliver(t.msg.GetResponses()) }")...)},
	{"index", "the log is truncated before the index is flushed",
		before("internal/storage/store/flush.go", "return s.flushIndex(ctx, ix)\n", "return nil")},
	{"unlinked", "the log drops segments that the history has not linked",
		never("internal/storage/history/files.go", "err == nil && lends")},
	{"revenant", "a node keeps its history although a snapshot has skipped an erasure",
		never("internal/storage/history/agenda.go", "a.Last < lastErasure")},
	{"sleeper", "a node takes its own pause for the silence of its peers",
		always("internal/base/timing/silence.go", "late < 0")},
	{"impatient", "a node gives way although the other disks hang too",
		never("internal/cluster/replica/watchdog.go", "commit <= s.known")},
	{"trusting", "a node uses its own clock although the majority's differs",
		before("internal/cluster/wallclock/clock.go", "age := time.Since(c.created)\n\tif b.own", "return now")},
	{"forgetful", "a vote is sent before it is flushed",
		skip("internal/cluster/replica/writer.go", "w.dirty = w.dirty || st.Term != old.Term || st.Vote != old.Vote")},
	{"recycled", "a log segment is recycled while the store retains it",
		[]Patch{{"internal/storage/wal/recycle.go", " && !s.linked && ", " && (!s.linked || PLANTED) && "}}},
	{"released", "retained log segments are removed before their release is durable",
		before("internal/storage/store/retain_release.go", "return s.flushIndex(ctx, ix)\n", "return nil")},

	// These mutants break the detection of damage, the repair and the fence.
	{"shortened", "a log that ends below its watermark is accepted",
		never("internal/cluster/replica/damage_open.go", "(err != nil || term != m.Flushed.Term)")},
	{"unmarked", "a lost watermark is taken for a store of an earlier release",
		never("internal/cluster/replica/open.go", "n.expectsWatermark(n.self.id(), s.hasPeers())")},
	{"lenient", "a damaged node votes for a candidate below its watermark",
		never("internal/cluster/replica/damage.go", "last.Less(m.Lost)")},
	{"certain", "a damaged node that has crashed takes its watermark for exact",
		always("internal/cluster/replica/damage.go", "!m.Unknown")},
	{"credited", "the master keeps the acknowledgements of a damaged slave",
		always("internal/cluster/replica/damage.go", "pr.Match == 0")},
	{"unrepaired", "a running node keeps a damaged identity or log",
		before("internal/cluster/replica/damage.go", `n.log.Warn("Repairing a damaged`, "return")},
	{"hollow", "a repaired store does not fetch the bodies that it could not read",
		before("internal/storage/store/repair.go", "r.holes = append(r.holes, bytes.Clone(key))", "return nil")},
	{"refused", "a former member is not fenced by its own dial",
		skip("internal/cluster/replica/link/handshake.go", "_ = m.admit(peer)")},
	{"eager", "former members elect a master before they have dialed the successor",
		never("internal/cluster/replica/recover_fence.go", "!l.hadLeader")},
	{"relapse", "the fence does not survive a restart",
		always("internal/cluster/replica/recover_fence.go", "n.fenced.Swap(true)")},

	{"unflagged", "the marks of a transfer or an idle queue omit the delivered messages",
		[]Patch{{"internal/broker/queue/marks.go", "func(e *Entry) bool { return e.marked }", "func(e *Entry) bool { return e.marked && !PLANTED }"}}},
	{"unsealed", "a planned transfer flags messages that were never delivered",
		before("internal/broker/queue/marks.go", "if k := &m.marks; k.open || k.urgent {", "return")},
	// Each of these mutants reverts the fix of a real fault.
	{"overtaking", "pipelined sends overtake one that a limit has refused (00e3593a)",
		never("internal/broker/relaywire/login.go", "l.StopsAtLimit && broker.KindOf(err) == broker.KindResourceLimit")},
	{"uninformed", "a handover ends before the edges have read its last frame (ab3fb55e)",
		before("internal/broker/master/relay_freeze.go", "select { // an edge that learns", "select { case <-rl.out.Flushed(): case <-ctx.Done(): case <-rl.ctx.Done(): }; return")},
	{"hurried", "the next connection of a dismissed client overtakes its last sends (c9028303)",
		skip("internal/broker/master/conn_depart.go", "_ = c.master.syncLog(c.Ctx)")},
	{"forwarded", "a bridge repeats non-persistent messages after a transfer (13dad3d6)",
		never("internal/broker/master/send_dedup.go", "!f.add(k)")},
	{"renamed", "a move hides the resend of a bridge (1b7cff07)",
		before("internal/message/origin.go", "var heir Destination", "to = nil")},
	{"binless", "a purge bypasses the bin while a node is down (f21176c1)",
		// The broker does not know which nodes are up, so the mutant asks through an existing callback.
		append(before("internal/node/messaging.go", "c.Leased, c.Logger, c.Now =", `c.OperatorMaySend = func(record string) bool {
			if record != "all nodes are up" { return n.operatorMaySend(record) }
			up := 1
			for _, p := range n.replica.Status().Peers { if p.Up { up++ } }
			return up >= n.cfg.Store.Replicas }`),
			before("internal/broker/master/admin_discard.go", "return remove(toBin)", `toBin = toBin && rb.master.cfg.OperatorMaySend("all nodes are up")`)...)},
	{"displacing", "a move into a full queue drops older messages (f21176c1)",
		never("internal/broker/master/flow_queue_limit.go", "noDrop || b.intake.cannotDrop()")},
	{"unreserved", "messages in flight exceed the limit of a queue (f21176c1)",
		before("internal/broker/master/flow_queue_limit.go", "if need == (volume{}) ||", "reserved = volume{}")},
	{"uncanceled", "an edge confirms a cancellation that a crash has lost (3f1c6194)",
		never("internal/broker/edge/send.go", "q.Sub == 0 && e.isRequest(m)")},
	{"silent", "a crash empties a temporary queue or subscription, and its client stays connected (3f1c6194)",
		[]Patch{prepend("internal/broker/edge/dismiss.go", "func (ec *connection) backlogLost(es *subscription) {", "if PLANTED { return }")}},
	{"abrupt", "an edge closes a connection with a browser while it holds its sends (3f1c6194)",
		always("internal/broker/edge/resume.go", "ec.targeted")},
}
