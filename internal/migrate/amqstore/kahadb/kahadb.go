// Package kahadb reads the KahaDB, mKahaDB and scheduler stores of ActiveMQ 5 and 6.
//
// The journal is the files db-N.log. Each is a series of batches:
//
//	0000001C02   "WRITE BATCH"   length (4)   Adler-32 (8)   records
//
// A record is its length (4), the byte 1, a command byte and a protobuf message with its length.
//
// ActiveMQ deletes journal files that the index no longer needs, including commit records and the deletions of
// destinations. The journal alone can therefore mislead. This package recovers as ActiveMQ does: it loads the
// index db.data with the redo file, and applies the journal from the index's checkpoint on.
package kahadb

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// The file names that identify the format of a directory.
const (
	IndexFile            = "db.data"
	SchedulerIndexFile   = "scheduleDB.data"
	TransactionDirectory = "txStore" // subdirectory of an mKahaDB
)

// localFormat is the format id of the XA ids that mKahaDB assigns to local transactions.
const localFormat = 61616

// An opener builds a Store from one or more journals.
type opener struct {
	*content.Store
	reader    reader
	branches  map[wire.XATransactionID]*content.Branch
	committed map[wire.XATransactionID]bool // the transactions that an mKahaDB has decided to commit; nil for a KahaDB
	completed map[wire.XATransactionID]bool // those that all parts have committed
}

func open(format, dir string, fill func(*opener) error) (*content.Store, error) {
	o := &opener{Store: &content.Store{Format: format, Dir: dir}, branches: map[wire.XATransactionID]*content.Branch{}}
	o.Reader = &o.reader
	if err := fill(o); err != nil {
		o.Close()
		return nil, err
	}
	o.Branches = slices.Collect(maps.Values(o.branches))
	o.Normalize()
	return o.Store, nil
}

var errScheduler = errors.New("is the store of a scheduler, without " + SchedulerIndexFile)

// Open reads a KahaDB. It also reads a scheduler's store that has lost its index, because the file names are then the same.
// doubtful includes the dropped topic messages whose acknowledgements may have been deleted.
func Open(ctx context.Context, dir string, doubtful bool) (*content.Store, error) {
	s, err := open("KahaDB", dir, func(o *opener) error { return o.add(ctx, dir, doubtful) })
	if errors.Is(err, errScheduler) {
		return OpenScheduler(ctx, dir)
	}
	return s, err
}

// OpenMulti reads the mKahaDB in dir. parts lists the KahaDB directories that it consists of.
func OpenMulti(ctx context.Context, dir string, parts []string, doubtful bool) (*content.Store, error) {
	return open("mKahaDB", dir, func(o *opener) error {
		if err := o.readDecisions(ctx, filepath.Join(dir, TransactionDirectory)); err != nil {
			return err
		}
		o.Warn("no file lists the parts of an mKahaDB, and %d were found here. If a kahaDB element in activemq.xml has a directory elsewhere, name that directory too", len(parts))
		if len(o.committed) > 0 && len(parts) < 2 { // only a transaction that spans several parts is recorded
			o.Unproven = append(o.Unproven, "the missing parts of "+dir)
			o.Warn("%s has transactions of several parts, so a part is elsewhere, unless ActiveMQ has deleted it with its destination", TransactionDirectory)
		}
		owners := map[content.Log]string{} // the part that has each journal file, by its number and first message
		for i, part := range parts {
			if err := o.add(ctx, part, doubtful); err != nil {
				return err
			}
			for _, log := range o.Journals[i].Logs {
				log.End = 0
				if other := owners[log]; other != "" && log.First != 0 {
					return fmt.Errorf("%s and %s are two copies of one store: move the unused copy away", other, part)
				}
				owners[log] = part
			}
		}
		return nil
	})
}

// readDecisions fills o.committed from the transaction journal of an mKahaDB. That journal records
// the decision to commit each transaction that spans several KahaDB stores.
func (o *opener) readDecisions(ctx context.Context, dir string) error {
	o.committed, o.completed = map[wire.XATransactionID]bool{}, map[wire.XATransactionID]bool{}
	j, err := openJournal(ctx, dir, &o.reader.files)
	if err != nil {
		return err
	}
	malformed, err := j.replay(ctx, 0, func(r record) error {
		var f content.Fields
		if r.command != cmdPrepare && r.command != cmdCommit {
			return nil
		}
		err := f.Parse(r.data)
		if id := parseXid(f[1].Bytes); id != nil {
			o.committed[*id], o.completed[*id] = true, r.command == cmdCommit
		}
		return err
	})
	o.Damage = append(o.Damage, malformed...)
	j.report(o.Store, 0, 0, false)
	return err
}

// loadIndex opens the named index file and passes it to load. It reports whether the index was
// loaded, and whether ActiveMQ had stopped normally.
func (o *opener) loadIndex(j *journal, file string, load func(*pages) error) (loaded, clean bool, err error) {
	path := filepath.Join(j.dir, file)
	p, err := openPages(path[:len(path)-len(".data")])
	if err == nil {
		defer p.close()
		if err = load(p); err == nil {
			return true, p.clean, nil
		}
	}
	switch {
	case os.IsPermission(err) || err == errOldScheduler:
		return false, false, fmt.Errorf("%s: %w", path, err)
	case len(j.segments) == 0:
		return false, false, fmt.Errorf("%s is not an ActiveMQ store, or is severely damaged: %s has no valid batch, and the index %s is unreadable: %w", j.dir, filepath.Base(j.path(j.numbers[0])), file, err)
	case j.complete():
		o.Warn("the index %s is unreadable, so only the journal is used. The journal has all messages, but it does not list the queues that never had a message: %v", path, err)
	default:
		o.Damage = append(o.Damage, content.Damage{File: path, Reason: fmt.Sprintf(
			"the index is unreadable (%v). The journal alone may bring back consumed messages and omit committed ones", err)})
	}
	return false, false, nil
}

// add reads one KahaDB directory.
func (o *opener) add(ctx context.Context, dir string, doubtful bool) error {
	j, err := openJournal(ctx, dir, &o.reader.files)
	if err != nil {
		return err
	}
	s := newState()
	loaded, clean, err := o.loadIndex(j, IndexFile, s.load)
	if err != nil {
		return err
	}
	if !loaded {
		s = newState()
	}
	malformed, err := j.replay(ctx, s.start(), s.apply)
	if err != nil {
		return err
	}
	if s.hasJobs && len(s.destinations) == 0 {
		return fmt.Errorf("%s %w", dir, errScheduler)
	}
	o.Damage = append(o.Damage, malformed...)
	j.report(o.Store, s.start(), s.checkpoint, clean)
	if err := o.restoreDropped(ctx, j, s, doubtful); err != nil {
		return err
	}
	part := int32(len(o.Journals))
	o.collectBranches(s, part, loaded)
	o.collectBacklogs(s, part)
	return o.addJournal(j)
}

func (o *opener) collectBranches(s *state, part int32, indexed bool) {
	open := 0
	all := slices.SortedFunc(maps.Values(s.transactions), func(a, b *transaction) int { return cmp.Compare(a.operations[0].at, b.operations[0].at) })
	for _, tx := range all {
		switch {
		case tx.prepared == 0 || tx.xid == nil:
			open++
		case s.applied(tx): // already committed; before 5.15.7, ActiveMQ could delete the commit record
		case tx.xid.FormatID != localFormat:
			o.addBranch(s, tx, part)
		case o.committed == nil:
			o.LeaveOut("a transaction in "+o.Dir, len(tx.operations), "its outcome is in the "+TransactionDirectory+" of an mKahaDB. Name this part together with that mKahaDB")
		case o.completed[*tx.xid] && tx.prepared.file() < s.checkpoint.file(): // in the index; ActiveMQ has deleted the file with the commit
		case o.committed[*tx.xid]:
			for _, op := range tx.operations {
				s.execute(op, 1<<62)
			}
		}
	}
	if open > 0 && !indexed {
		o.Warn("%d transactions have no outcome in the journal and count as rolled back", open)
	}
}

// applied reports whether any message that tx sent is already in its destination, which proves that
// tx was committed.
func (s *state) applied(tx *transaction) bool {
	return slices.ContainsFunc(tx.operations, func(op operation) bool {
		d := s.destinations[op.destination]
		return d != nil && d.messages[op.id].at == op.at
	})
}

// addBranch adds a prepared transaction, and takes the messages that it has acknowledged out of their backlogs.
func (o *opener) addBranch(s *state, tx *transaction, part int32) {
	b := o.branches[*tx.xid]
	if b == nil {
		b = &content.Branch{ID: *tx.xid}
		o.branches[b.ID] = b
	}
	for _, op := range tx.operations {
		d := s.destination(op.destination)
		if op.command == cmdAdd {
			for _, t := range d.targets() {
				b.Sends = append(b.Sends, content.Operation{Target: t, Message: ref(op.at, part)})
			}
			continue
		}
		e, pending := d.messages[op.id]
		ack := content.Operation{Queue: d.name.name, Message: ref(e.at, part)}
		if sub := d.subscriptions[op.subscription]; sub != nil && pending {
			_, pending = sub.pending[e.seq]
			ack = content.Operation{Target: sub.Target, Message: sub.ref(e, part)}
		} else if d.kind != kindQueue {
			continue
		}
		if pending {
			d.remove(op)
			b.Acks = append(b.Acks, ack)
		}
	}
}

// targets returns the targets that receive a message sent to d: the queue itself, or the durable
// subscriptions of the topic.
func (d *destination) targets() (all []content.Target) {
	if d.kind == kindQueue {
		return []content.Target{{Queue: d.name.name}}
	}
	for _, key := range slices.Sorted(maps.Keys(d.subscriptions)) {
		all = append(all, d.subscriptions[key].Target)
	}
	return all
}

func ref(at location, part int32) content.Ref { return content.Ref{Position: int64(at), Part: part} }

// ref refers to a pending message. A restored message counts as redelivered.
func (sub *subscription) ref(e entry, part int32) content.Ref {
	r := ref(e.at, part)
	if sub.restored[e.seq] {
		r.Redeliveries = 1
	}
	return r
}

func (o *opener) collectBacklogs(s *state, part int32) {
	for _, d := range s.destinations {
		entries := slices.AppendSeq(make([]entry, 0, len(d.messages)), maps.Values(d.messages))
		slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.seq, b.seq) })
		if d.restored {
			slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.at, b.at) })
		}
		if d.kind == kindQueue {
			b := &content.Backlog{Queue: d.name.name, Messages: make([]content.Ref, len(entries))}
			for i, e := range entries {
				b.Messages[i] = ref(e.at, part)
			}
			o.Backlogs = append(o.Backlogs, b)
		} else if d.kind != kindTopic {
			o.LeaveOut(d.name.name, len(entries), "it is neither a queue nor a topic")
		}
		for _, sub := range d.subscriptions {
			o.OldSubscriptions = o.OldSubscriptions || sub.old
			b := &content.Backlog{Target: sub.Target}
			for _, e := range entries {
				if _, pending := sub.pending[e.seq]; pending {
					b.Messages = append(b.Messages, sub.ref(e, part))
				}
			}
			o.Backlogs = append(o.Backlogs, b)
		}
	}
}

// A reader reads messages from journals.
type reader struct {
	files    content.Files
	journals []*journal // by Ref.Part
}

func (r *reader) Close() { r.files.Close() }

func (r *reader) Read(ref content.Ref) (*wire.Message, error) {
	j, at := r.journals[ref.Part], location(ref.Position)
	rec, err := j.read(at)
	if err != nil {
		return nil, err
	}
	m, err := decodeMessage(rec)
	if err != nil {
		return nil, &content.Damage{File: j.path(at.file()), From: at.offset(), To: rec.end, Reason: "a message cannot be decoded: " + err.Error()}
	}
	m.RedeliveryCounter = max(m.RedeliveryCounter, ref.Redeliveries)
	return m, nil
}

func decodeMessage(r record) (*wire.Message, error) {
	var f content.Fields
	err := f.Parse(r.data)
	if err == nil && r.command == cmdUpdate {
		err = f.Parse(f[1].Bytes)
	}
	switch {
	case err != nil:
		return nil, err
	case r.command == cmdAddJob:
		return content.Message(bytes.Clone(f[8].Bytes))
	case r.command != cmdAdd && r.command != cmdUpdate:
		return nil, fmt.Errorf("the record has the unexpected command %d", r.command)
	}
	m, err := content.Message(bytes.Clone(f[4].Bytes))
	if n, bad := parseName(f[2].Bytes); err == nil && bad == nil && n.kind == kindTopic {
		m.Destination = &wire.Destination{Kind: wire.TypeTopic, Name: n.name}
	}
	return m, err
}
