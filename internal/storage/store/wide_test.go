package store

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestWideFanOut sends one message whose targets need several log entries. A store that restarts
// after any of those entries must have all copies or none.
func TestWideFanOut(t *testing.T) {
	const queues = 4
	targets := make([]Target, (queues-1)*MaxTargets+1)
	for i := range targets {
		if targets[i].Queue = 1 << 50; i%MaxTargets == 0 { // a missing queue is cheap, and its long ID fills the entries
			targets[i].Queue = QueueID(1 + i/MaxTargets)
		}
	}
	body := bytes.Repeat([]byte("b"), PartSize+1)
	log, o := &memLog{t: t}, Options{GenerationLog: 1, MemTable: 1 << 20, Cache: 1 << 20}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s := log.open(t, vfs.NewMem(), "store", o)
	propose := func(fill func(*Batch)) (outs []Outcome, err error) {
		var b Batch
		fill(&b)
		s.Propose(&b, func(r Result, e error) { outs, err = r.Ops, e })
		return outs, err
	}
	send := func(b *Batch) { b.Enqueue(Enqueue{Targets: targets, Header: []byte("h"), Body: body, ID: "once"}) }
	if _, err := propose(send); !errors.Is(err, ErrLevel) || len(log.entries) != 0 {
		t.Fatalf("before the version is raised: %v, %d entries", err, len(log.entries))
	}
	_, err := propose(func(b *Batch) {
		b.Level(wideVersion)
		for i := range queues {
			b.CreateQueue(KindQueue, string(rune('a'+i)), nil)
		}
	})
	must(err)
	outs, err := propose(send)
	if must(err); len(outs) != 1 || len(outs[0].Seqs) != len(targets) {
		t.Fatalf("%d outcomes, want one with a number for each target", len(outs))
	}
	for i, seq := range outs[0].Seqs {
		if (seq == 1) != (i%MaxTargets == 0) {
			t.Fatalf("target %d has the sequence number %d", i, seq)
		}
	}
	entries := log.entries
	outs, err = propose(send)
	if must(err); outs[0].Code != Duplicate {
		t.Errorf("the repeated send: %v", outs[0].Code)
	}
	must(s.Close())

	fs := vfs.NewMem()
	for n := 1; n <= len(entries); n++ {
		s = (&memLog{t: t, entries: entries[:n]}).open(t, fs, "store", o)
		for q := QueueID(1); q <= queues; q++ {
			list, err := s.Load(q, Pos{}, 2, 1<<20)
			if must(err); len(list) != n/len(entries) {
				t.Fatalf("after %d of %d entries, queue %d has %d messages", n, len(entries), q, len(list))
			}
			for i := range list {
				if got, err := s.Body(q, &list[i]); !bytes.Equal(got, body) {
					t.Errorf("queue %d has a body of %d bytes: %v", q, len(got), err)
				}
			}
		}
		_, err := s.atState(func(*index, metaRecord) error { return nil })
		must(errors.Join(err, s.Close()))
	}
}

// The raft loop calls Low, and a master steps down if that loop waits for a second.
func TestLowDoesNotWaitForApply(t *testing.T) {
	s := (&memLog{t: t}).open(t, vfs.NewMem(), "store", Options{MemTable: 1 << 20, Cache: 1 << 20})
	defer s.Close()
	s.mu.Lock() // as during the commit of a wide fan-out
	defer s.mu.Unlock()
	returned := make(chan struct{})
	go func() { s.Low(); close(returned) }()
	select {
	case <-returned:
	case <-time.After(time.Minute):
		t.Error("Low waits for the store's lock")
	}
}
