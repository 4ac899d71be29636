package kahadb

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"hash/adler32"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// The commands of the journal.
const (
	cmdAdd               = 1
	cmdRemove            = 2
	cmdPrepare           = 3
	cmdCommit            = 4
	cmdRollback          = 5
	cmdRemoveDestination = 6
	cmdSubscription      = 7
	cmdUpdate            = 10
	cmdAddJob            = 11
	cmdRescheduleJob     = 12
	cmdRemoveJob         = 13
	cmdRemoveJobs        = 14
	cmdDestroyScheduler  = 15
	cmdRewrittenFile     = 16
)

const (
	batchHeaderSize  = 28
	recordHeaderSize = 5
)

var (
	batchPrefix = []byte("\x00\x00\x00\x1c\x02WRITE BATCH")
	endMarker   = []byte("-qMa4")
)

// A location is a position in a journal: the file number in the upper 32 bits and the byte offset
// in the lower 32 bits.
type location int64

func locate(file, offset int64) location { return location(file<<32 | offset&0xffffffff) }
func (l location) file() int64           { return int64(l >> 32) }
func (l location) offset() int64         { return int64(uint32(l)) }

// A journal is the set of db-N.log files in one directory.
type journal struct {
	dir      string
	numbers  []int64
	files    *content.Files
	segments []segment // the valid ranges of the files, in replay order
	bad      []badRange
	blank    map[int64]bool // files without data
	paths    map[int64]string
}

// A segment is a range of a journal file that consists of consecutive valid batches.
type segment struct {
	file, from, to int64
	source         int64 // number of the file from which a compaction copied the records, or 0
}

// A badRange is a range of a journal file without a valid batch.
type badRange struct {
	content.Damage
	end  location
	torn bool // the range looks like a write that a crash interrupted
}

// JournalNumber returns the N of a file name db-N.log.
func JournalNumber(name string) (int64, bool) {
	digits, prefixed := strings.CutPrefix(name, "db-")
	digits, suffixed := strings.CutSuffix(digits, ".log")
	n, err := strconv.ParseUint(digits, 10, 31)
	return int64(n), prefixed && suffixed && err == nil
}

// openJournal opens the journal in dir and verifies the checksums of all its batches.
func openJournal(ctx context.Context, dir string, files *content.Files) (*journal, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	j := &journal{dir: dir, files: files, blank: map[int64]bool{}, paths: map[int64]string{}}
	for _, e := range entries {
		if n, ok := JournalNumber(e.Name()); ok {
			j.numbers = append(j.numbers, n)
		}
	}
	if len(j.numbers) == 0 {
		return nil, fmt.Errorf("%s has no journal files such as db-1.log: if ActiveMQ had an indexDirectory, copy the journal and the index into one directory", dir)
	}
	slices.Sort(j.numbers)
	for _, n := range j.numbers {
		if err := j.verify(ctx, n); err != nil {
			return nil, err
		}
	}
	// Acknowledgements that a compaction copied are replayed at the position of their source file,
	// or dropped if that file still exists. Otherwise an old acknowledgement could remove a message
	// that was sent again later.
	j.segments = slices.DeleteFunc(j.segments, func(s segment) bool { return s.source != 0 && j.has(s.source) })
	slices.SortStableFunc(j.segments, func(a, b segment) int { return cmp.Compare(cmp.Or(a.source, a.file), cmp.Or(b.source, b.file)) })
	return j, nil
}

func (j *journal) has(file int64) bool {
	_, found := slices.BinarySearch(j.numbers, file)
	return found
}

func (j *journal) path(file int64) string {
	if j.paths[file] == "" {
		j.paths[file] = filepath.Join(j.dir, fmt.Sprintf("db-%d.log", file))
	}
	return j.paths[file]
}

// batchAt returns the offset at which the batch that starts at offset at ends, according to the
// batch header. It returns 0 if there is no header. It also reports whether the batch's checksum is
// correct.
func batchAt(f *content.File, at int64) (end int64, valid bool) {
	h := f.At(at, batchHeaderSize)
	if !bytes.HasPrefix(h, batchPrefix) {
		return 0, false
	}
	size, checksum := int64(binary.BigEndian.Uint32(h[16:])), binary.BigEndian.Uint64(h[20:])
	end = at + batchHeaderSize + size
	if end > f.Size || end > 1<<31 {
		return end, false
	}
	if checksum == 0 { // checksumJournalFiles is off
		return end, framed(f, at+batchHeaderSize, end)
	}
	sum := adler32.New()
	return end, f.Copy(sum, at+batchHeaderSize, size) && uint64(sum.Sum32()) == checksum
}

// framed reports whether the lengths of the records that start at offset at add up exactly to end.
func framed(f *content.File, at, end int64) bool {
	for at < end {
		c := content.Cursor{Rest: f.At(at, recordHeaderSize)}
		size := c.Int(4)
		if size <= recordHeaderSize {
			return false
		}
		at += size
	}
	return at == end
}

// verify divides journal file n into valid segments and bad ranges.
func (j *journal) verify(ctx context.Context, n int64) error {
	f, err := j.files.Get(j.path(n))
	if err != nil {
		return err
	}
	j.blank[n] = !bytes.HasPrefix(f.At(0, batchHeaderSize), batchPrefix) && f.DataEnd(0) == 0
	for at := int64(0); at < f.Size && ctx.Err() == nil; {
		from := at
		end, valid := batchAt(f, at)
		for ; valid && ctx.Err() == nil; end, valid = batchAt(f, at) {
			at = end
		}
		if at > from {
			j.addSegment(f, segment{file: n, from: from, to: at})
		}
		at = j.skip(f, n, at, end)
	}
	return cmp.Or(ctx.Err(), f.Err())
}

// addSegment adds s to the journal. If the file begins with acknowledgements that a compaction
// copied, they become a separate segment. The split is needed because ActiveMQ may append ordinary
// records to such a file after a restart, starting with a trace record.
func (j *journal) addSegment(f *content.File, s segment) {
	copied := segment{file: s.file, from: s.from, to: s.from}
	var fields content.Fields
	for r := range records(f, s) {
		if r.at.offset() == batchHeaderSize && r.command == cmdRewrittenFile && fields.Parse(r.data) == nil {
			copied.source = fields[1].Int
		} else if copied.source == 0 || r.command != cmdRemove && r.command != cmdCommit {
			break
		}
		copied.to = r.end
	}
	if copied.source != 0 {
		j.segments, s.from = append(j.segments, copied), copied.to
	}
	j.segments = append(j.segments, s)
}

// skip classifies the bytes at an offset where no valid batch begins. It returns the offset of the next
// valid batch or the size of the file.
func (j *journal) skip(f *content.File, n, at, claimed int64) int64 {
	bad := func(to int64, reason string, torn bool) {
		j.bad = append(j.bad, badRange{content.Damage{File: f.Path, From: at, To: to, Reason: reason}, locate(n, min(to, 1<<31)), torn})
	}
	for next := f.Index(at+1, batchPrefix); next >= 0; next = f.Index(next+1, batchPrefix) {
		if _, valid := batchAt(f, next); valid {
			bad(next, "no valid journal batch", false)
			return next
		}
	}
	end := f.DataEnd(at)
	switch {
	case end == at || bytes.Equal(f.At(at, int64(len(endMarker))), endMarker): // preallocated space
	case claimed > f.Size || f.Size-at < batchHeaderSize:
		bad(max(claimed, f.Size), "the file is truncated within a batch", false)
	case claimed == 0 && at == 0:
		bad(end, "the file is not a KahaDB journal", false)
	default:
		if bytes.Equal(f.At(f.Size-int64(len(endMarker)), int64(len(endMarker))), endMarker) {
			end = max(claimed, at+1) // the preallocation strategy "zeros" ends the file with a marker
		}
		bad(max(end, claimed), "no valid journal batch", claimed-at > 32 && bytes.Equal(f.At(claimed-32, 32), make([]byte, 32)))
	}
	return f.Size
}

// A record is one command. Its data is a protobuf message, and is valid until the next read of the file.
type record struct {
	at      location
	end     int64
	command byte
	data    []byte
	copied  bool // a compaction has copied the record
}

// recordAt reads the record at an offset. ok is false if the record is not a command. r.end is 0 if
// no record begins at the offset.
func recordAt(f *content.File, file, at int64) (r record, ok bool) {
	c := content.Cursor{Rest: f.At(at, recordHeaderSize)}
	size, kind := c.Int(4), c.Int(1)
	if size <= recordHeaderSize || size > f.Size-at {
		return r, false
	}
	r = record{at: locate(file, at), end: at + size}
	if kind != 1 {
		return r, false
	}
	c.Rest = f.At(at+recordHeaderSize, size-recordHeaderSize)
	r.command, r.data = byte(c.Int(1)), c.Bytes()
	return r, !c.Short
}

// records iterates over the commands of a segment. A batch's header is a record too, of another kind.
func records(f *content.File, s segment) func(func(record) bool) {
	return func(yield func(record) bool) {
		for at := s.from; at < s.to; {
			r, ok := recordAt(f, s.file, at)
			if r.copied = s.source != 0; r.end == 0 || ok && !yield(r) {
				return
			}
			at = r.end
		}
	}
}

// replay calls apply for each record at or after the location from. It returns the file ranges of
// the records for which apply returned an error.
func (j *journal) replay(ctx context.Context, from location, apply func(record) error) (malformed []content.Damage, err error) {
	for _, s := range j.segments {
		if cmp.Or(s.source, s.file) < from.file() {
			continue
		}
		f, err := j.files.Get(j.path(s.file))
		if err != nil {
			return nil, err
		}
		for r := range records(f, s) {
			if r.at < from && !r.copied {
				continue
			}
			if err := apply(r); err != nil {
				malformed = append(malformed, content.Damage{File: f.Path, From: r.at.offset(), To: r.end, Reason: "a malformed record: " + err.Error()})
			}
		}
		if err := cmp.Or(ctx.Err(), f.Err()); err != nil {
			return nil, err
		}
	}
	return malformed, nil
}

// report adds the journal's bad ranges and missing files to the damage and the warnings of s. A bad
// range after the location from counts as damage, because the replay needs its records. checkpoint
// is the location up to which the index includes the records. clean means that ActiveMQ stopped
// normally.
func (j *journal) report(s *content.Store, from, checkpoint location, clean bool) {
	for i, b := range j.bad {
		last := i == len(j.bad)-1 && !slices.ContainsFunc(j.segments, func(s segment) bool { return s.source == 0 && s.to > s.from && locate(s.file, s.from) >= b.end })
		switch {
		case b.torn && last && !clean && locate(b.end.file(), b.From) > checkpoint:
			s.Warn("%s ends with an incomplete write at byte %d, which is normal after a crash. ActiveMQ would discard it too", b.File, b.From)
		case b.end > from:
			s.Damage = append(s.Damage, b.Damage)
		default:
			s.Warn("%v. The index already includes the records in this range, so the damage matters only if the range holds pending messages", &b.Damage)
		}
	}
	if checkpoint == 0 {
		return
	}
	// ActiveMQ never deletes the checkpoint's file or a later file, so their absence is damage.
	if n, at := checkpoint.file(), checkpoint.offset(); !j.has(n) {
		s.Damage = append(s.Damage, content.Damage{File: j.path(n), Reason: "the file is missing"})
	} else if !j.valid(checkpoint) && j.damaged(checkpoint) == nil {
		s.Damage = append(s.Damage, content.Damage{File: j.path(n), From: at, To: at + 1, Reason: "the journal ends before the last record that the index refers to"})
	}
	for i := 1; i < len(j.numbers) && !clean; i++ {
		switch before := j.numbers[i-1]; {
		case before < checkpoint.file():
		case j.numbers[i] > before+1:
			s.Damage = append(s.Damage, content.Damage{File: j.path(before + 1), Reason: "the file is missing"})
		case j.blank[before] && !j.blank[j.numbers[i]]:
			s.Damage = append(s.Damage, content.Damage{File: j.path(before), Reason: "the file is empty, although the next journal file has data"})
		}
	}
}

// complete reports whether the journal still has all its files, from db-1.log on. Only the last one may be empty.
func (j *journal) complete() bool {
	return j.numbers[0] == 1 && j.numbers[len(j.numbers)-1] == int64(len(j.numbers)) &&
		!slices.ContainsFunc(j.numbers[:len(j.numbers)-1], func(n int64) bool { return j.blank[n] })
}

func (j *journal) valid(at location) bool {
	return slices.ContainsFunc(j.segments, func(s segment) bool { return s.file == at.file() && s.from <= at.offset() && at.offset() < s.to })
}

func (j *journal) damaged(at location) *content.Damage {
	for i := range j.bad {
		if b := &j.bad[i]; b.end.file() == at.file() && b.Covers(at.offset()) {
			return &b.Damage
		}
	}
	return nil
}

// read returns the record at a location. For an unreadable record it returns a *content.Damage.
func (j *journal) read(at location) (record, error) {
	if d := j.damaged(at); d != nil {
		return record{}, d
	}
	f, err := j.files.Get(j.path(at.file()))
	if err != nil {
		return record{}, err
	}
	r, ok := recordAt(f, at.file(), at.offset())
	switch {
	case f.Err() != nil:
		return r, f.Err()
	case !ok:
		return r, &content.Damage{File: f.Path, From: at.offset(), To: at.offset() + 1, Reason: "the index refers to records that the file does not have"}
	}
	return r, nil
}
