package faultfs

import (
	"errors"
	"math/rand/v2"
	"os"
)

// sector is the unit that a disk writes atomically, in bytes.
const sector = 512

// revert undoes the unflushed writes to a stashed file. If rng is not nil, it decides randomly for
// each sector whether the write survives.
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

// length chooses the file's length after the power cut and zeroes the appended sectors that did not
// reach the disk.
func (s *sectors) length(d *content) int64 {
	if s.rng == nil || d.size == d.flushed {
		return d.flushed
	}
	length := d.flushed + s.rng.Int64N(d.size-d.flushed+1)
	if s.rng.IntN(3) == 0 {
		return length // no holes: the data was written in order
	}
	for at := d.flushed; at < length; {
		end := min((at/sector+1)*sector, length)
		if !s.reached(at) {
			if _, err := s.file.WriteAt(make([]byte, end-at), at); err != nil {
				return length // keeping the written data is also a valid outcome
			}
		}
		at = end
	}
	return length
}

// put restores the old content of the sectors whose new content did not reach the disk.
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
