package wal

import "github.com/cockroachdb/pebble/v2/vfs"

// A Report is the result of Verify.
type Report struct {
	Segments int    // number of segments that the log needs
	Bytes    int64  // total size of their files
	First    Index  // first entry; Last+1 if the log is empty
	Last     Index  // last entry
	Term     uint64 // term of the last entry
	Entries  uint64 // number of readable entries
	State    State
	Clean    bool     // the log was closed cleanly
	Torn     int64    // unconfirmed bytes after the last valid record, which Open would discard; 0 for a reused file
	Leftover []string // unneeded files, which Open would remove
}

// Verify reads a whole log without modifying it. If the log is corrupt, Verify returns a
// CorruptError and a report on the part that it has read. A directory without segments yields an
// empty report. The log must not be open.
func Verify(fs vfs.FS, dir string) (Report, error) {
	img, err := load(fs, dir)
	if img == nil || len(img.segments) == 0 {
		return Report{}, err
	}
	r := Report{Segments: len(img.segments), State: img.state, Clean: img.clean, Leftover: img.leftover}
	for _, s := range img.segments {
		r.Bytes += s.size
	}
	if err != nil && img.entries == 0 {
		return r, err
	}
	newest := img.segments[len(img.segments)-1]
	r.First, r.Last, r.Entries = img.segments[0].first, img.last, img.entries
	r.Term = img.terms.at(img.last)
	if !newest.reused() {
		r.Torn = img.tail.dataEnd - newest.end
	}
	return r, err
}
