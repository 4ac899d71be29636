package store

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// jobs writes the jobs that the generation changed. Old positions are deleted first, because a new
// position may fall within a deleted range.
func (f *flush) jobs() error {
	changed := f.sl.gen.jobs.byID
	var removed []JobPos
	for id, d := range changed {
		if d.oldDue != 0 && (d.current == nil || d.current.Due != d.oldDue) {
			removed = append(removed, JobPos{d.oldDue, id})
		}
	}
	if err := f.deleteOldPositions(removed); err != nil {
		return fmt.Errorf("jobs: %w", err)
	}
	for id, d := range changed {
		if d.current == nil {
			f.del(appendJobKey(nil, id))
			continue
		}
		f.v = appendJobDue(f.v[:0], d.current.Due)
		f.set(appendJobKey(nil, id), f.v)
		f.v = d.current.append(f.v[:0])
		f.set(appendJobPosKey(nil, d.current.JobPos), f.v)
	}
	return f.err
}

// deleteOldPositions deletes the former positions of jobs, using one range deletion for adjacent
// jobs. Jobs are removed from the front of the key range, so with individual deletions the search
// for the next due job would have to step over each deleted key.
func (f *flush) deleteOldPositions(removed []JobPos) error {
	if len(removed) == 0 {
		return nil
	}
	slices.SortFunc(removed, compareJobs)
	it, err := f.ix.db.NewIter(&pebble.IterOptions{LowerBound: []byte{keyJobPos}, UpperBound: []byte{keyJobPos + 1}})
	if err != nil {
		return err
	}
	for i, ok := 0, it.SeekGE(appendJobPosKey(nil, removed[0])); i < len(removed); {
		from := i
		for ok && i < len(removed) && string(it.Key()) == string(appendJobPosKey(f.k[:0], removed[i])) {
			i++
			ok = it.Next()
		}
		if i == from {
			return errors.Join(fmt.Errorf("%w: job %s is missing", ErrCorrupt, removed[i]), it.Error(), it.Close())
		}
		f.deleteJobs(removed[from:i])
		if i < len(removed) {
			ok = it.SeekGE(appendJobPosKey(nil, removed[i]))
		}
	}
	return errors.Join(it.Error(), it.Close())
}

// deleteJobs deletes a run of adjacent jobs.
func (f *flush) deleteJobs(run []JobPos) {
	if len(run) > shortRun {
		last := run[len(run)-1]
		last.ID++
		f.delRange(appendJobPosKey(nil, run[0]), appendJobPosKey(nil, last))
		return
	}
	for _, p := range run {
		f.del(appendJobPosKey(nil, p))
	}
}
