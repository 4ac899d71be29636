package master

import (
	"context"
	"math"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// marksRecord names the cluster record "<log index> <Config.RecoveryID>". From that index on, the marks of the queues cover
// every message that a master of this cluster has delivered. An older message may have been delivered by a master that
// logged no marks, or by the cluster from which this one was restored, recovered or promoted.
const marksRecord = "marks"

// maxMarkBatch is the size in bytes at which a shard proposes its marks, because such a batch cannot be staged.
const maxMarkBatch = 128 << 10

// deliveryMarks decides which messages of earlier masters get the redelivered flag [M9].
type deliveryMarks struct {
	master *master
	since  wal.Index // see marksRecord; constant during the term
}

// HasForeignRecords reports whether the cluster records are still those of the cluster from which this one was
// restored, recovered or promoted. That ends with the first master. recoveryID is as in Config.
func HasForeignRecords(s *store.Store, recoveryID string) bool {
	_, cluster, _ := strings.Cut(s.Record(marksRecord), " ")
	return cluster != recoveryID
}

// init reads marksRecord. If the cluster has none yet, the marks count from this term on, and the former cluster's login ends.
func (d *deliveryMarks) init(ms *master) error {
	d.master, d.since = ms, math.MaxInt64
	index, cluster, _ := strings.Cut(ms.cfg.Store.Record(marksRecord), " ")
	if since, err := strconv.ParseUint(index, 10, 64); err == nil && cluster == ms.cfg.RecoveryID {
		d.since = wal.Index(since)
		return nil
	}
	var b store.Batch
	if name := ms.cfg.LoginRecord; name != "" && cluster != ms.cfg.RecoveryID {
		b.SetRecord(name, "")
	}
	b.SetRecord(marksRecord, strconv.FormatUint(uint64(ms.cfg.Store.TermIndex()), 10)+" "+ms.cfg.RecoveryID)
	_, err := ms.proposeAndWait(ms.ctx, "begin the delivery marks", &b, nil)
	return err
}

// mayHaveDelivered reports whether an earlier master may have delivered a message.
func (d *deliveryMarks) mayHaveDelivered(st *store.Stored) bool {
	return st.Marked || st.Index < d.since && st.Index < d.master.cfg.Store.TermIndex()
}

// SealMarks stops the first deliveries of stored messages for the rest of the term, and logs exactly which ones were
// delivered. The next master then flags no others. HandOver includes this step.
func (b *Broker) SealMarks(ctx context.Context) error {
	ms := b.current()
	if ms == nil {
		return nil
	}
	if err := ms.marks.seal(ctx); err != nil {
		return err
	}
	return ms.syncLog(ctx)
}

// seal makes the shards propose their final marks.
func (d *deliveryMarks) seal(ctx context.Context) error {
	for _, s := range d.master.shards {
		if err := s.runAndWait(ctx, func() {
			for box := range s.boxes {
				box.machine.SealMarks()
				s.perform(box)
			}
			s.flush()
		}); err != nil {
			return err
		}
	}
	return nil
}

// A markBatch has the marks that a shard logs at the end of a round.
type markBatch struct {
	batch    store.Batch
	renewals []markRenewal
}

type markRenewal struct {
	box     *mailbox
	machine *queue.Machine
	number  int
}

// add adds the Mark effect with the given number.
func (mb *markBatch) add(box *mailbox, number int) {
	mb.batch.Mark(box.id, box.machine.Marks(number))
	mb.renewals = append(mb.renewals, markRenewal{box, box.machine, number})
	if mb.batch.Size() >= maxMarkBatch {
		mb.propose(box.shard)
	}
}

// propose logs the marks, and reports the outcome to their machines.
func (mb *markBatch) propose(s *shard) {
	if len(mb.renewals) == 0 {
		return
	}
	b, renewals := mb.batch, mb.renewals
	*mb = markBatch{}
	s.master.cfg.Store.Propose(&b, func(_ store.Result, err error) {
		s.inbox.post(event{kind: evFunc, call: func() {
			for _, r := range renewals {
				switch {
				case r.box.machine != r.machine:
					continue
				case err != nil:
					r.machine.MarksFailed(s.now() + loadRetry.Milliseconds())
				default:
					r.machine.MarksLogged(r.number)
				}
				s.mark(r.box)
			}
		}})
	})
}
