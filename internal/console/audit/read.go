package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
)

const (
	readBlock    = 64 << 10 // bytes per read; doubled while a block holds no complete line
	maxLine      = 8 << 20  // a longer line is skipped
	maxScan      = 4 << 20  // Read returns early after this many bytes
	maxFieldText = 2000     // bytes of a field in a Page
	idLength     = 1024     // a file's id covers at most this much of its first line
)

// ErrPosition is returned for a Query.Before that no Page contained.
var ErrPosition = errors.New("invalid position in the audit log")

// A Query selects records of the audit log.
type Query struct {
	Before string             // Page.Next of the previous page; empty: start at the newest record
	Limit  int                // maximum number of records; at least one record is returned
	Match  func(*Record) bool // nil: all records
}

// A Page is the result of Read.
type Page struct {
	Records []Entry   // newest first; long fields are cut
	Reached time.Time // of the last record that was read, even if it did not match
	Next    string    // Query.Before for the older records; empty at the start of the log
	Skipped int       // lines that are not valid records
}

// An Entry is a record with its place in the log.
type Entry struct {
	Record
	Node     string `json:"node,omitempty"`     // the member that has written the record; Read leaves it empty
	Position string `json:"position,omitempty"` // the Query.Before of a page that begins with this record
}

// Read returns records from the audit log at path and from its rotated files, newest first. It
// reads a few megabytes at most. A search may therefore return a Page that has no record but has a
// Next position. A position stays valid when the log is rotated.
func Read(path string, q Query) (page Page, err error) {
	files, err := openAll(path)
	defer func() {
		for _, f := range files {
			err = errors.Join(err, f.Close())
		}
	}()
	if err != nil {
		return Page{}, err
	}
	rest, err := seek(files, q.Before)
	if err != nil {
		return Page{}, err
	}
	r := reader{Query: q}
	for _, f := range rest {
		for f.end > 0 {
			if r.full() {
				r.page.Next = f.position()
				return r.page, nil
			}
			if err := r.readBlock(f); err != nil {
				return Page{}, fmt.Errorf("read the audit log: %w", err)
			}
		}
	}
	return r.page, nil
}

// A logFile is one file of the log, which is read backwards.
type logFile struct {
	*os.File
	id  string // digest of the first line, which does not change when the file is renamed
	end int64  // the bytes before this offset have not been read
}

func (f *logFile) position() string { return f.id + "-" + strconv.FormatInt(f.end, 10) }

// openAll opens the files of the log, newest first. A concurrent rotation moves the files in the
// same direction, so openAll may find a file twice but misses none. The caller must close the
// files, even after an error.
func openAll(path string) (files []*logFile, err error) {
	for i := range maxRotatedFiles + 1 {
		name := path
		if i > 0 {
			name += "." + strconv.Itoa(i)
		}
		f, err := openFile(name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return files, fmt.Errorf("read the audit log: %w", err)
		case slices.ContainsFunc(files, func(other *logFile) bool { return other.id == f.id }):
			if err := f.Close(); err != nil {
				return files, err
			}
		default:
			files = append(files, f)
		}
	}
	return files, nil
}

func openFile(name string) (*logFile, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() { // opening or reading a pipe would block
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	f, err := platform.OpenFile(name, os.O_RDONLY, 0) // a reader must not block the rotation
	if err != nil {
		return nil, err
	}
	head := make([]byte, idLength)
	n := 0
	if info, err = f.Stat(); err == nil {
		n, err = f.ReadAt(head, 0)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, errors.Join(err, f.Close())
	}
	first, _, _ := bytes.Cut(head[:n], []byte("\n"))
	sum := sha256.Sum256(first)
	return &logFile{File: f, id: fmt.Sprintf("%x", sum[:8]), end: info.Size()}, nil
}

// seek returns the files that hold the records before a position. It returns no files if the
// position's file has been deleted, because all older files have then been deleted too.
func seek(files []*logFile, before string) ([]*logFile, error) {
	if before == "" {
		return files, nil
	}
	id, text, _ := strings.Cut(before, "-")
	offset, err := strconv.ParseInt(text, 10, 64)
	if err != nil || offset < 0 {
		return nil, fmt.Errorf("%w: %.100q: use the field next of an earlier response", ErrPosition, before)
	}
	i := slices.IndexFunc(files, func(f *logFile) bool { return f.id == id })
	if i < 0 {
		return nil, nil
	}
	files[i].end = min(files[i].end, offset)
	return files[i:], nil
}

// A reader fills one Page.
type reader struct {
	Query
	page    Page
	scanned int
}

func (r *reader) full() bool {
	return len(r.page.Records) >= max(r.Limit, 1) || r.scanned >= maxScan
}

// readBlock reads the lines that precede f.end, until the block ends or the page is full.
func (r *reader) readBlock(f *logFile) error {
	block, err := f.lastLines()
	for err == nil && len(block) > 0 && !r.full() {
		start := bytes.LastIndexByte(block[:len(block)-1], '\n') + 1
		line := block[start:]
		r.add(line, f)
		r.scanned += len(line)
		f.end -= int64(len(line))
		block = block[:start]
	}
	return err
}

// lastLines returns at least one line that ends at f.end. Of a line that is longer than maxLine, it
// returns the end.
func (f *logFile) lastLines() ([]byte, error) {
	for size := int64(readBlock); ; size *= 2 {
		block := make([]byte, min(size, f.end))
		if _, err := f.ReadAt(block, f.end-int64(len(block))); err != nil {
			return nil, err
		}
		if int64(len(block)) == f.end {
			return block, nil
		}
		if i := bytes.IndexByte(block[:len(block)-1], '\n'); i >= 0 {
			return block[i+1:], nil
		}
		if size >= maxLine {
			return block, nil
		}
	}
}

func (r *reader) add(line []byte, f *logFile) {
	var record Record
	if json.Unmarshal(line, &record) != nil || record.What == "" {
		r.page.Skipped++
		return
	}
	r.page.Reached = record.Time
	if r.Match != nil && !r.Match(&record) {
		return
	}
	record.shorten(maxFieldText)
	r.page.Records = append(r.page.Records, Entry{Record: record, Position: f.position()})
}
