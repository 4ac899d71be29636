package faultfs

import (
	"errors"
	"math/rand/v2"
	"os"
)

// sector is what a disk writes as a whole.
const sector = 512

// revert takes from the file in the attic what was not flushed, or with rng a
// part of it: each sector has reached the disk or has not.
func (n *inode) revert(rng *rand.Rand) error {
	d := &n.content
	if len(d.overwritten) == 0 && d.size == d.flushed {
		return nil
	}
	file, err := os.OpenFile(n.stashPath, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	s := sectors{file: file, rng: rng, written: map[int64]bool{}}
	err = file.Truncate(s.length(d))
	for i := len(d.overwritten) - 1; i >= 0 && err == nil; i-- {
		err = s.put(d.overwritten[i].at, d.overwritten[i].bytes)
	}
	return errors.Join(err, file.Close())
}

// sectors decides once for each sector whether it has reached the disk.
type sectors struct {
	file    *os.File
	rng     *rand.Rand
	written map[int64]bool
}

func (s *sectors) reached(at int64) bool {
	if s.rng == nil {
		return false
	}
	written, known := s.written[at/sector]
	if !known {
		written = s.rng.IntN(2) == 0
		s.written[at/sector] = written
	}
	return written
}

// length draws how long the file is, and makes holes in what is new of it.
func (s *sectors) length(d *content) int64 {
	if s.rng == nil || d.size == d.flushed {
		return d.flushed
	}
	length := d.flushed + s.rng.Int64N(d.size-d.flushed+1)
	if s.rng.IntN(3) == 0 {
		return length // all of it is there: it was written in order
	}
	for at := d.flushed; at < length; {
		end := min((at/sector+1)*sector, length)
		if !s.reached(at) {
			if _, err := s.file.WriteAt(make([]byte, end-at), at); err != nil {
				return length // what was written is possible, too
			}
		}
		at = end
	}
	return length
}

// put writes old content back where the new one has not reached the disk.
func (s *sectors) put(at int64, old []byte) error {
	for len(old) > 0 {
		n := min((at/sector+1)*sector-at, int64(len(old)))
		if !s.reached(at) {
			if _, err := s.file.WriteAt(old[:n], at); err != nil {
				return err
			}
		}
		at, old = at+n, old[n:]
	}
	return nil
}
