package overlay

// A Mutant is a set of patches that plants one bug in the product.
type Mutant struct {
	Name    string // name on the command line
	Bug     string
	Patches []Patch
}

// Mutants lists the bugs that the simulation and the torture tests must find.
var Mutants = []Mutant{
	{"minority", "an entry counts as committed when one node has it", []Patch{{
		"go.etcd.io/raft/v3:quorum/majority.go", "pos := n - (n/2 + 1)", "pos := n - 1",
	}}},
	{"nosync", "the log is not flushed", []Patch{{
		"wal/append.go", "	if err := w.file.SyncData(); err != nil {\n		return l.fail(\"sync segment \"+w.seg.name, err)\n	}\n", "",
	}}},
	{"anyvote", "a node votes for a candidate whose log is behind its own", []Patch{{
		"go.etcd.io/raft/v3:raft.go", "if canVote && r.raftLog.isUpToDate(candLastID) {", "if canVote && candLastID.index > 0 {",
	}}},
	{"torn", "a record with a wrong checksum is accepted", []Patch{{
		"wal/record.go", "if checksum(seed, rec) != binary.LittleEndian.Uint32(rec[4:]) {", "if len(rec) == 0 {",
	}}},
	{"early", "an entry is confirmed as soon as the master has it in memory", []Patch{{
		"go.etcd.io/raft/v3:raft.go", "	li = r.raftLog.append(cloned...)\n", "	li = r.raftLog.append(cloned...)\n	r.raftLog.commitTo(li)\n",
	}}},
	{"uncut", "conflicting entries of an old master stay in the log", []Patch{{
		"wal/append.go", "	next, err := l.check(st, entries)\n",
		"	for len(entries) > 0 && entries[0].Index <= l.mu.last {\n		entries = entries[1:]\n	}\n	next, err := l.check(st, entries)\n",
	}}},
	{"ghost", "a node that has lost its log keeps its old identity", []Patch{{
		"replica/open.go", "	ident := seat.NewIdentity(n.cfg.Seat)\n", "	ident := n.self.get()\n	ident.Cluster = [16]byte{}\n",
	}}},
	{"half", "a snapshot is installed in the state but not in the log", []Patch{{
		"replica/snapshot_install.go", "	if err := n.finishInstall(); err != nil {\n		return err\n	}\n	n.mesh.UpdateSelf()", "	n.mesh.UpdateSelf()",
	}}},
	{"lease", "the lease outlasts the followers' election timeout", []Patch{{
		"replica/lease.go", "return times[len(times)-q] + leaseDuration", "return times[len(times)-q] + 10*leaseDuration",
	}}},
	{"hasty", "a node responds before it has flushed", []Patch{
		{
			"replica/writer.go", "	if answers {\n		if err := w.flush(); err != nil {",
			"	for _, t := range tasks {\n		w.node.deliver(t.msg.GetResponses())\n	}\n	if answers {\n		if err := w.flush(); err != nil {",
		},
		{
			"replica/writer.go", "	for _, t := range tasks {\n		w.node.deliver(t.msg.GetResponses())\n	}\n	return nil\n", "	return nil\n",
		},
	}},
	{"index", "the log is truncated before the index is flushed", []Patch{{
		"store/flush.go", "	return s.flushIndex(ctx, ix)\n", "	return nil\n",
	}}},
	{"sleeper", "a master keeps serving after its process was paused", []Patch{{
		"replica/loop.go", "link.Now()-l.lastTurn < liveness.Timeout(maxPause)", "link.Now()-l.lastTurn < 1000*maxPause",
	}}},
	{"forgetful", "a vote is sent before it is flushed", []Patch{{
		"replica/writer.go", "		w.dirty = w.dirty || st.Term != old.Term || st.Vote != old.Vote\n", "		_ = old\n",
	}}},
	{"recycled", "a log segment is recycled while the store retains it", []Patch{{
		"wal/recycle.go", " || s.linked || ", " || ",
	}}},
	{"released", "retained log segments are removed before their release is durable", []Patch{{
		"store/retain_release.go", "	return s.flushIndex(ctx, ix)\n", "	return nil\n",
	}}},
}
