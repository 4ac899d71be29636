package store

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/marks"
)

// FuzzBatch decodes arbitrary batches and applies the valid ones. Nothing may panic, and the store
// must not fail.
func FuzzBatch(f *testing.F) {
	b := &Batch{}
	b.CreateQueue(KindSubscription, "n", &Subscription{Client: "c", Name: "n", Topic: "t", Selector: "a = 1", NoLocal: true})
	b.Enqueue(Enqueue{Targets: []Target{{1, 2}, {2, 0}}, Header: []byte("h"), Body: []byte("body"), Producer: "p", Sequence: 3})
	b.Remove(1, Pos{2, 1})
	b.Move(1, Pos{2, 1}, 2, 3, []byte("h2"))
	b.SetCount(1, Pos{2, 1}, 7)
	b.PurgeQueue(1)
	b.DeleteQueue(1)
	b.DeleteIdle(2)
	b.BeginTerm(1, 2, -3)
	b.Limits(5)
	b.Pause(1, true)
	b.Mark(1, marks.Set{{Lane: 2, First: 1, Last: 9}})
	b.Enqueue(Enqueue{Targets: []Target{{1, 2}}, Header: []byte("h"), Body: []byte("body"), ID: "id"})
	b.LimitIDs(5)
	b.Level(3)
	b.SetRecord("name", "value")
	b.Schedule(Schedule{Due: 9, Spec: []byte("s"), Header: []byte("h"), Body: []byte("body"), Producer: "p", Sequence: 4})
	b.Fire(Fire{Job: 1, Due: 9, Targets: []Target{{1, 2}}, Header: []byte("h2"), Next: 10, Spec: []byte("s2")})
	b.Unschedule(1)
	b.Bin(1, HowPurged, "user", 7)
	b.Shift(3, Pos{2, 1}, 1, 0, 2, []byte("h3"))
	b.Bin(1, HowRemoved, "user", 8)
	b.Bin(1, HowDeleted, "user", -9)
	b.Erase(Erasure{Copies: []Copy{{1, 2}}, Past: Past{OneSubscription, "n", "c", 2, 9}})
	f.Add(bytes.Clone(frame(b.buf, b.version, b.Len())))
	p := proposal{}
	ops := b.buf[batchHeadSize:b.ends[4]]
	f.Add(frame(append(p.control(opStage, opaqueID{1, 1}, 0, len(ops)), ops...), 1, 1))
	ops = b.buf[b.ends[10]:]
	f.Add(frame(append(p.control(opStage, opaqueID{1, 1}, 0, len(ops)), ops...), b.version, 1))
	f.Add(frame(append(p.control(opPart, opaqueID{1, 1}, 0, 3), "abc"...), 1, 1))
	f.Add(frame(p.control(opCommit, opaqueID{1, 1}, 1, 0), 1, 1))
	var wide Batch
	wide.targetList([]Target{{1, 0}, {2, 1}})
	list := append(wide.buf[batchHeadSize:], ops...)
	f.Add(frame(append(p.control(opStage, opaqueID{1, 1}, 0, len(list)), list...), wide.version, 1))
	f.Add([]byte{batchMagic, branchVersion, 0})
	x := Xid{Format: -1, Global: "g", Branch: "b"}
	ops = b.buf[b.ends[0]:b.ends[2]]
	f.Add(frame(appendPrepare(append(p.control(opStage, opaqueID{1, 2}, 0, len(ops)), ops...), opaqueID{1, 2}, 1, &preparation{x, 5}), branchVersion, 2))
	ends := &Batch{}
	ends.CommitBranch(x, true, 6)
	ends.RollbackBranch(x, false, 6)
	ends.ForgetBranch(x)
	f.Add(frame(ends.buf, branchVersion, 3))

	fs := vfs.NewMem()
	log := &memLog{t: nil}
	s, err := Open("store", Options{FS: fs, GenerationEntries: 100})
	if err != nil {
		f.Fatal(err)
	}
	defer s.Close()
	s.SetLog(log)
	log.store = s
	f.Fuzz(func(t *testing.T, batch []byte) {
		ops, err := decodeBatch(nil, batch)
		if cap(ops) > 2*len(batch)+16 {
			t.Fatalf("allocated %d operations for %d bytes", cap(ops), len(batch))
		}
		if err != nil {
			return
		}
		r, ok := log.commit(batch)[0].(*Result)
		if !ok || s.Failed() != nil {
			t.Fatalf("%v", s.Failed())
		}
		for _, o := range ops {
			if o.typ != opCommit && o.typ != opCommitBranch && len(r.Ops) < len(ops) {
				t.Fatalf("%d outcomes of %d operations", len(r.Ops), len(ops))
			}
		}
	})
}

// FuzzRecords decodes arbitrary index values. A value that decodes must decode again after it has
// been re-encoded.
func FuzzRecords(f *testing.F) {
	e := entryRecord{index: 9, count: 1, size: 5, shared: true, body: bodyID{3, 4}, header: []byte("h")}
	m := metaRecord{applied: 5, term: 1, membership: []byte("m"), leaderTerm: termRecord{1, 2, 3, -4}, lastQueue: 7, clock: 8, limit: 9}
	q := queueRecord{kind: KindSubscription, name: "n", sub: &Subscription{Client: "c"}, next: 3, depth: 1, heads: []Seq{1, 2}}
	w := window{last: 70}
	w.mark(70)
	w.mark(3)
	u := uploadState{body: bodyID{1, 2}, parts: 3, size: 4}
	so := stagedOp{typ: opEnqueue, targets: []byte{1, 0}, ntargets: 1, header: []byte("h"), size: 3, src: bodyID{1, 2}}
	sj := stagedOp{typ: opSchedule, once: []byte("id"), due: 5, spec: []byte("s"), header: []byte("h")}
	j := Job{JobPos: JobPos{5, 1}, Index: 2, Spec: []byte("s"), Header: []byte("h"), BodySize: 3, body: bodyID{1, 2}}
	q2, m2 := q, m
	q2.marks.earlier = marks.Set{{First: 1, Last: 2}}
	q2.paused, m2.jobs = true, jobCounters{1, 2, 3}
	m2.ids = idCounters{1, 2, 3}
	m3 := m2
	m3.level = 3
	m4 := m3
	m4.retained = true
	f.Add(m4.append(nil))
	m4.level, m4.records = recordsVersion, clusterRecords{"a": "1", "b": "2"}
	f.Add(m4.append(nil))
	for _, b := range [][]byte{sj.append(nil), j.append(nil), appendJobDue(nil, 5), q2.append(nil), m2.append(nil), m3.append(nil), e.append(nil), m.append(nil), q.append(nil), w.append(nil), u.append(nil), so.append(nil),
		appendAhead(nil, []QueueID{1, 2}), (&stageHead{pieces: 1, ops: 2}).append(nil), (&stageHead{1, 2, true, Xid{1, "g", "b"}, 5}).append(nil),
		(&branchOutcome{n: 1, Xid: Xid{1, "g", "b"}, State: BranchForced, Wall: 5}).append(nil),
		(&branchOutcome{1, Branch{Xid: Xid{1, "g", "b"}, State: BranchRolledBack, Wall: 5}, []Use{{3, false}, {3, true}}}).append(nil)} {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		again := func(label string, err error, enc func() []byte, dec func([]byte) error) {
			if err != nil {
				return
			}
			x := enc()
			if err := dec(x); err != nil {
				t.Fatalf("%s: the re-encoded value does not decode: %v", label, err)
			}
		}
		e, err := decodeEntry(b)
		again("entry", err, func() []byte { return e.append(nil) }, func(b []byte) error { _, err := decodeEntry(b); return err })
		m, err := decodeMeta(b)
		again("meta", err, func() []byte { return m.append(nil) }, func(b []byte) error { _, err := decodeMeta(b); return err })
		q, err := decodeQueue(b)
		again("queue", err, func() []byte { return q.append(nil) }, func(b []byte) error { _, err := decodeQueue(b); return err })
		w, err := decodeWindow("w", b)
		again("window", err, func() []byte { return w.append(nil) }, func(b []byte) error { _, err := decodeWindow("w", b); return err })
		u, err := decodeUpload(b)
		again("upload", err, func() []byte { return u.append(nil) }, func(b []byte) error { _, err := decodeUpload(b); return err })
		so, err := decodeStaged(b)
		again("staged", err, func() []byte { return so.append(nil) }, func(b []byte) error { _, err := decodeStaged(b); return err })
		j, err := decodeJob(JobPos{}, b)
		again("job", err, func() []byte { return j.append(nil) }, func(b []byte) error { _, err := decodeJob(JobPos{}, b); return err })
		_, _ = decodeJobDue(b)
		_, _ = decodeSentID(b)
		_, _ = decodeAhead(b)
		h, err := decodeStageHead(b)
		again("stage", err, func() []byte { return h.append(nil) }, func(b []byte) error { _, err := decodeStageHead(b); return err })
		end, err := decodeBranchOutcome(1, b)
		again("ending", err, func() []byte { return end.append(nil) }, func(b []byte) error { _, err := decodeBranchOutcome(1, b); return err })
		_, _ = decodeCheckpointMeta(b)
		for _, k := range []byte{keyMeta, keyAhead, keyQueue, inEntries, inBodies, keyChunk, keyRef, keyWindow, keyStage, keyUpload, keyTombstone, keyJobPos, keyJob, keySentID, keyBranchOutcome, keyRetained, keyLocations} {
			_ = describe(append([]byte{k}, b...), b)
		}
	})
}

// FuzzRemark decodes arbitrary notes. The decoded texts must be parts of the input.
func FuzzRemark(f *testing.F) {
	client := (&Client{Connection: "ID:1", User: "ann", Remote: "10.0.0.1:1"}).append(nil)
	f.Add(appendNoteText(appendNoteText([]byte{1, ReasonConsumed, noteClient | noteCause, 7}, string(client)), "cause"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		var m Remark
		m.decode(payload)
		c := DecodeClient(m.Client)
		for _, text := range []string{string(m.Cause), c.Connection, c.ClientID, c.User, c.Protocol, c.Remote} {
			if !bytes.Contains(payload, []byte(text)) {
				t.Fatalf("the note has no %q", text)
			}
		}
	})
}
