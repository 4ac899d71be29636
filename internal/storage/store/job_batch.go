package store

// Schedule describes a scheduled message, which stays in the store until the broker fires it.
type Schedule struct {
	Due    int64  // milliseconds since 1970, must be positive
	Spec   []byte // opaque to the store, at most MaxSpec bytes
	Header []byte // at most MaxHeader-JobHeaderReserve bytes
	Body   []byte // as in Enqueue

	Producer string // as in Enqueue
	Sequence uint64
	ID       string
}

// Schedule adds a job. Outcome.Job is the new job's ID.
func (b *Batch) Schedule(s Schedule) {
	if !b.checkSpec(s.Spec) || !b.checkDue(s.Due) || !b.checkMessage(s.Header, s.Body, s.Producer) || !b.checkID(s.ID) {
		return
	}
	if len(s.Header) > MaxHeader-JobHeaderReserve {
		b.tooLarge("header of a scheduled message is %d bytes, the limit is %d", len(s.Header), MaxHeader-JobHeaderReserve)
		return
	}
	upload := len(s.Body) > PartSize
	b.beginOnce(s.ID, opSchedule, 1+uvarintLen(uint64(s.Due))+stringLen(len(s.Spec))+messageLen(s.Producer, s.Sequence, s.Header, s.Body))
	b.buf = append(b.buf, bit(upload))
	b.uvarint(uint64(s.Due))
	b.bytesOf(s.Spec)
	b.message(s.Producer, s.Sequence, s.Header, s.Body)
	b.end()
}

// Fire describes one occurrence of a job.
type Fire struct {
	Job     JobID
	Due     int64    // must equal the job's due time, or the operation has no effect
	Targets []Target // may be empty; targets that do not exist are skipped
	Header  []byte   // header of the enqueued message; the body is the job's
	Next    int64    // the job's next due time, or 0 to end the job
	Spec    []byte   // the job's new spec, if Next is not 0
}

// Fire enqueues the message of a due job and, atomically, reschedules or ends the job. Outcome.Seqs
// is as for Enqueue, or nil if none of the targets exists. Without targets, Fire only changes the
// due time.
func (b *Batch) Fire(f Fire) {
	if !b.checkSpec(f.Spec) || !b.checkDue(f.Due) || f.Next != 0 && !b.checkDue(f.Next) ||
		!b.checkMessage(f.Header, nil, "") || !b.checkTargets(f.Targets) {
		return
	}
	f.Targets = b.splitTargets(f.Targets)
	n := targetsLen(f.Targets) + stringLen(len(f.Spec)) + stringLen(len(f.Header))
	for _, v := range []uint64{uint64(f.Job), uint64(f.Due), uint64(f.Next)} {
		n += uvarintLen(v)
	}
	b.begin(opFire, n)
	b.uvarint(uint64(f.Job))
	b.uvarint(uint64(f.Due))
	b.uvarint(uint64(f.Next))
	b.bytesOf(f.Spec)
	b.targets(f.Targets)
	b.bytesOf(f.Header)
	b.end()
}

// Unschedule removes a job, regardless of its due time.
func (b *Batch) Unschedule(id JobID) {
	b.begin(opUnschedule, uvarintLen(uint64(id)))
	b.uvarint(uint64(id))
	b.end()
}

func (b *Batch) checkSpec(spec []byte) bool {
	if len(spec) > MaxSpec {
		b.tooLarge("schedule is %d bytes, the limit is %d", len(spec), MaxSpec)
	}
	return len(spec) <= MaxSpec
}

func (b *Batch) checkDue(due int64) bool {
	if due <= 0 {
		b.invalid("due time of a scheduled message is %d, it must be positive", due)
	}
	return due > 0
}
