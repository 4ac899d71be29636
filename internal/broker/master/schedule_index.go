package master

import (
	"cmp"
	"errors"
	"hash/maphash"
	"math"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/ordered"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const jobKeyBytes = 24 // a jobKey with its part of the unused space in the list

// A jobIndex finds jobs by the JMSMessageID of their message. It is only in memory, and may name jobs that have ended.
// It lacks the jobs of earlier masters, and those for which it had no space, until a search has read all jobs.
type jobIndex struct {
	seed   maphash.Seed
	memory *sharedAccount

	mu     sync.Mutex
	keys   ordered.List[jobKey]
	gaps   uint64 // how often jobs were left out
	closed uint64 // the value of gaps at the start of the last complete search
}

type jobKey struct {
	hash uint64
	job  store.JobID
}

func (k jobKey) Compare(o jobKey) int {
	return cmp.Or(cmp.Compare(k.hash, o.hash), cmp.Compare(k.job, o.job))
}

func (x *jobIndex) init(ms *master) {
	x.seed, x.memory = maphash.MakeSeed(), ms.memory.open(budget.Objects, optionalPart)
	x.gaps = min(ms.cfg.Store.Usage().Jobs, 1)
}

func (x *jobIndex) key(m *message.Message, job store.JobID) jobKey {
	return jobKey{maphash.String(x.seed, m.JMSMessageID()), job}
}

// add records a job that is new or has moved. A running search may miss a job that moves.
func (x *jobIndex) add(k jobKey) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch _, known := x.keys.Find(k); {
	case known:
	case x.memory.fits(jobKeyBytes):
		x.keys.Add(k)
		x.memory.add(jobKeyBytes)
	default:
		x.gaps++
	}
}

func (x *jobIndex) remove(k jobKey) {
	x.mu.Lock()
	defer x.mu.Unlock()
	before := x.keys.Len()
	x.keys.Delete(k)
	x.memory.add(int64(x.keys.Len()-before) * jobKeyBytes)
}

// addStored is add for a job of the store, and removeStored is remove. No search finds a job with a damaged header.
func (x *jobIndex) addStored(id store.JobID, header []byte) {
	if m, err := message.DecodeHeader(header); err == nil {
		x.add(x.key(m, id))
	}
}

func (x *jobIndex) removeStored(j *store.Job) {
	if m, err := message.DecodeHeader(j.Header); err == nil {
		x.remove(x.key(m, j.ID))
	}
}

// candidates returns the jobs that may have one of the message ids. If the index is incomplete, the caller must instead
// read and add all jobs, and then call completed.
func (x *jobIndex) candidates(messageIDs []string) (jobs []store.JobID, completed func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if gaps := x.gaps; gaps != x.closed {
		return nil, func() {
			x.mu.Lock()
			defer x.mu.Unlock()
			x.closed = max(x.closed, gaps)
		}
	}
	for _, id := range messageIDs {
		hash := maphash.String(x.seed, id)
		for k := range x.keys.From(jobKey{hash: hash}) {
			if k.hash != hash {
				break
			}
			jobs = append(jobs, k.job)
		}
	}
	slices.Sort(jobs)
	return slices.Compact(jobs), nil
}

// eachJobOf calls f for each job whose message has one of the ids. It may pass a repeating job twice.
func (s *scheduler) eachJobOf(op string, messageIDs []string, f func(store.JobID, *message.Message) error) error {
	jobs, completed := s.index.candidates(messageIDs)
	visit := func(j *store.Job) error {
		m, err := message.DecodeHeader(j.Header)
		if err != nil {
			return nil // fire reports a damaged job
		}
		if completed != nil {
			s.index.add(s.index.key(m, j.ID))
		}
		if !slices.Contains(messageIDs, m.JMSMessageID()) {
			return nil
		}
		return f(j.ID, m)
	}
	for _, id := range jobs {
		if j, err := s.master.cfg.Store.Job(id); err == nil {
			if err := visit(&j); err != nil {
				return err
			}
		} else if !errors.Is(err, store.ErrNoJob) {
			return jobError(op, jobName(id), err)
		}
	}
	if completed == nil {
		return nil
	}
	err := s.eachJob(1, math.MaxInt64, func(page []store.Job) (err error) {
		for i := 0; i < len(page) && err == nil; i++ {
			err = visit(&page[i])
		}
		return err
	})
	if err == nil {
		completed()
	}
	return err
}

// jobOfMessage returns the job whose message has the JMSMessageID id, or 0 if there is none.
//
// Jobs for which permitted returns an error are skipped; that error is returned if no other job
// matches. An application can give several messages the same id. If several permitted jobs match,
// jobOfMessage returns an error.
func (s *scheduler) jobOfMessage(op, id string, permitted func(*message.Message) error) (store.JobID, error) {
	if id == "" {
		return 0, nil
	}
	var found store.JobID
	var denied error
	spellings, _ := trace.Spellings(id)
	err := s.eachJobOf(op, spellings, func(job store.JobID, m *message.Message) error {
		switch err := permitted(m); {
		case err != nil:
			denied = err
		case found != 0 && found != job:
			return broker.Errorf(broker.KindInvalidArgument, op, "the jobs %s and %s both have the message id %q; use a job id", jobName(found), jobName(job), id)
		default:
			found = job
		}
		return nil
	})
	switch {
	case err != nil:
		return 0, err
	case found == 0:
		return 0, denied
	}
	return found, nil
}
