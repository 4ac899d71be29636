package store

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/base/ordered"
	"github.com/quorate/quorate/internal/storage/wal"
)

// ErrNoJob is returned for a job that does not exist.
var ErrNoJob = errors.New("no such job")

// A JobID identifies a job, which is a scheduled message. IDs are never reused. The zero value
// means no job.
type JobID uint64

// A JobPos is the position of a job. Jobs are ordered by Due, then ID. The zero value precedes
// every job.
type JobPos struct {
	Due int64 // milliseconds since 1970, always positive
	ID  JobID
}

// Less reports whether p comes before o.
func (p JobPos) Less(o JobPos) bool { return p.Due < o.Due || p.Due == o.Due && p.ID < o.ID }

func compareJobs(a, b JobPos) int {
	return cmp.Or(cmp.Compare(a.Due, b.Due), cmp.Compare(a.ID, b.ID))
}

func (p JobPos) String() string { return fmt.Sprintf("%d at %d", p.ID, p.Due) }

// A Job is a scheduled message without its body.
type Job struct {
	JobPos
	Index    wal.Index // log entry that scheduled the message
	Spec     []byte    // from Schedule or the last Fire; read-only
	Header   []byte    // from Schedule; read-only
	BodySize int

	body bodyID // ID of the job's shared body, if BodySize is not 0
}

// Compare orders jobs by their positions.
func (j *Job) Compare(o *Job) int { return compareJobs(j.JobPos, o.JobPos) }

func (j *Job) bytes() uint64 { return uint64(len(j.Spec) + len(j.Header) + j.BodySize) }

const jobOverhead = 160

func (j *Job) memory() int64 { return jobOverhead + int64(len(j.Spec)+len(j.Header)) }

func jobRef(id JobID) ref { return ref{kind: refJob, a: uint64(id)} }

// A jobDelta holds a generation's change to one job. Only the job's states at the start and at the
// end of the generation matter.
type jobDelta struct {
	oldDue  int64 // due time when the generation began, or 0 if the job did not exist
	current *Job  // nil if the job has ended; the Job is immutable
}

const jobDeltaMemory = 64

// jobChanges are the jobs that a generation touched.
type jobChanges struct {
	byID map[JobID]*jobDelta
	live ordered.List[*Job] // changed jobs that still exist
}

// find returns the job with the given ID. known reports whether the generation changed the job. If
// the generation ended the job, j is nil and known is true.
func (c *jobChanges) find(id JobID) (j *Job, known bool) {
	if d := c.byID[id]; d != nil {
		return d.current, true
	}
	return nil, false
}

// put replaces the old version of a job (before) with its new version (next). before is nil for a
// new job, and next is nil for a job that ends. put returns the change in memory use.
func (c *jobChanges) put(id JobID, before, next *Job) (memory int64) {
	d := c.byID[id]
	if d == nil {
		d = &jobDelta{}
		if before != nil {
			d.oldDue = before.Due
		}
		if c.byID == nil {
			c.byID = make(map[JobID]*jobDelta)
		}
		c.byID[id] = d
		memory += jobDeltaMemory
	} else if d.current != nil {
		c.live.Delete(d.current)
		memory -= d.current.memory()
	}
	d.current = next
	switch {
	case next != nil:
		c.live.Add(next)
		memory += next.memory()
	case d.oldDue == 0: // created and ended within this generation
		delete(c.byID, id)
		memory -= jobDeltaMemory
	}
	return memory
}

// append encodes the value of a job:
//
//	version:1 index size [body index, offset if size is not 0] length of spec, spec, header
func (j *Job) append(b []byte) []byte {
	b = append(b, recordVersion)
	b = binary.AppendUvarint(b, uint64(j.Index))
	b = binary.AppendUvarint(b, uint64(j.BodySize))
	if j.BodySize > 0 {
		b = binary.AppendUvarint(b, uint64(j.body.index))
		b = binary.AppendUvarint(b, uint64(j.body.offset))
	}
	b = append(binary.AppendUvarint(b, uint64(len(j.Spec))), j.Spec...)
	return append(b, j.Header...)
}

// decodeJob decodes a job. The slices in the result point into b.
func decodeJob(p JobPos, b []byte) (Job, error) {
	r := newReader(b)
	r.version()
	j := Job{JobPos: p, Index: wal.Index(r.Uvarint()), BodySize: int(r.uint32())}
	if j.BodySize > 0 {
		j.body = bodyID{wal.Index(r.Uvarint()), r.uint32()}
	}
	j.Spec = r.bytes(MaxSpec)
	j.Header = r.B
	return j, r.err()
}

// appendJobDue encodes the value that maps a job's ID to its due time.
func appendJobDue(b []byte, due int64) []byte {
	return binary.AppendUvarint(append(b, recordVersion), uint64(due))
}

func decodeJobDue(b []byte) (int64, error) {
	r := newReader(b)
	r.version()
	due := r.due()
	return due, r.end()
}
