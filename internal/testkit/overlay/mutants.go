package overlay

// A Mutant is the product with one planted bug.
type Mutant struct {
	Name    string // for a command line
	Bug     string
	Patches []Patch
}

// Mutants are what the simulation and the torture have to find.
var Mutants = []Mutant{
	{"minority", "an entry counts as committed when one node has it", []Patch{{
		"go.etcd.io/raft/v3:quorum/majority.go", "pos := n - (n/2 + 1)", "pos := n - 1",
	}}},
	{"nosync", "the log is not flushed", []Patch{{
		"wal/append.go", "	if err := w.file.SyncData(); err != nil {\n		return l.fail(\"sync segment \"+w.seg.name, err)\n	}\n", "",
	}}},
	{"anyvote", "a node votes for one that has less than itself", []Patch{{
		"go.etcd.io/raft/v3:raft.go", "if canVote && r.raftLog.isUpToDate(candLastID) {", "if canVote && candLastID.index > 0 {",
	}}},
	{"torn", "a record is accepted whose checksum does not match", []Patch{{
		"wal/record.go", "if checksum(seed, rec) != binary.LittleEndian.Uint32(rec[4:]) {", "if len(rec) == 0 {",
	}}},
	{"early", "an entry is confirmed as soon as the master has it in memory", []Patch{{
		"go.etcd.io/raft/v3:raft.go", "	li = r.raftLog.append(cloned...)\n", "	li = r.raftLog.append(cloned...)\n	r.raftLog.commitTo(li)\n",
	}}},
	{"uncut", "entries of an old master stay in the log when the new one has others", []Patch{{
		"wal/append.go", "	next, err := l.check(st, entries)\n",
		"	for len(entries) > 0 && entries[0].Index <= l.mu.last {\n		entries = entries[1:]\n	}\n	next, err := l.check(st, entries)\n",
	}}},
	{"ghost", "a node that has lost its log goes on under its old identity", []Patch{{
		"replica/open.go", "	ident := seat.NewIdentity(n.cfg.Seat)\n", "	ident := n.self.get()\n	ident.Cluster = [16]byte{}\n",
	}}},
	{"half", "a snapshot is installed in the state and not in the log", []Patch{{
		"replica/snapshot_install.go", "	if err := n.finishInstall(); err != nil {\n		return err\n	}\n	n.mesh.UpdateSelf()", "	n.mesh.UpdateSelf()",
	}}},
	{"lease", "the lease lasts longer than the others' patience", []Patch{{
		"replica/lease.go", "return times[len(times)-q] + leaseDuration", "return times[len(times)-q] + 10*leaseDuration",
	}}},
	{"hasty", "a node answers before it has flushed", []Patch{
		{
			"replica/writer.go", "	if answers {\n		if err := w.flush(); err != nil {",
			"	for _, t := range tasks {\n		w.node.deliver(t.msg.GetResponses())\n	}\n	if answers {\n		if err := w.flush(); err != nil {",
		},
		{
			"replica/writer.go", "	for _, t := range tasks {\n		w.node.deliver(t.msg.GetResponses())\n	}\n	return nil\n", "	return nil\n",
		},
	}},
	{"index", "the log is cut before the index is flushed", []Patch{{
		"store/flush.go", "	return s.flushIndex(ctx, ix)\n", "	return nil\n",
	}}},
	{"sleeper", "a master goes on after it stood still", []Patch{{
		"replica/loop.go", "link.Now()-l.lastTurn < maxPause", "link.Now()-l.lastTurn < 1000*maxPause",
	}}},
	{"forgetful", "a vote is not flushed before it is given", []Patch{{
		"replica/writer.go", "		w.dirty = w.dirty || st.Term != old.Term || st.Vote != old.Vote\n", "		_ = old\n",
	}}},
}
