// Package audit writes the audit log: a file with one line of JSON for each login, each refused
// login and each change made by an operator.
//
//	{"time":"2026-05-04T10:11:12.345Z","user":"ann","source":"10.1.2.3:51234","what":"login","protocol":"stomp+1.2"}
//	{"time":"2026-05-04T10:11:13.001Z","user":"root","source":"local socket, process 4711","what":"purge","on":"queue://orders"}
//
// The log is rotated by size: a full file is renamed to NAME.1, NAME.1 to NAME.2, and so on, and
// the oldest file is deleted. Callers never wait for the disk. Records that cannot be written are
// counted, and the next record that is written includes the count.
package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
)

// The values of Record.What that are not changes. They are stored in the log, so they cannot change.
const (
	Login        = "login"
	LoginRefused = "login refused"
	Logout       = "logout"
)

// A Record is one line of the audit log.
type Record struct {
	Time     time.Time `json:"time"`
	User     string    `json:"user"`
	Source   string    `json:"source"`
	What     string    `json:"what"` // the action: Login, LoginRefused, Logout or a console operation
	Protocol string    `json:"protocol,omitempty"`
	On       string    `json:"on,omitempty"`     // the object of the action
	Result   string    `json:"result,omitempty"` // what the action did, such as the messages that a transfer has discarded
	Error    string    `json:"error,omitempty"`  // the reason why the action failed
	Lost     int64     `json:"lost,omitempty"`   // the number of records dropped before this record
}

// shorten cuts each text after limit bytes. The result does not keep the longer text in memory.
func (r *Record) shorten(limit int) {
	for _, field := range []*string{&r.User, &r.Source, &r.What, &r.Protocol, &r.On, &r.Result, &r.Error} {
		if len(*field) > limit {
			*field = strings.ToValidUTF8((*field)[:limit], "") + "…"
		}
	}
}

const (
	maxWrittenText  = 8 << 10 // bytes of a field; a queued record outlives the request that has paid for its memory
	maxRotatedFiles = 5       // rotated files kept in addition to the current file
	queueSize       = 4096    // maximum number of records waiting to be written
)

// A Log appends records to an audit file. It is safe for concurrent use.
type Log struct {
	path    string
	maxSize int64 // maximum size of one file, in bytes
	log     *slog.Logger

	records   chan Record
	lost      atomic.Int64
	closeOnce sync.Once
	done      chan struct{}

	// Only the writer goroutine uses these fields.
	file    *os.File
	size    int64
	failing bool // the last write failed, and the failure has been logged
}

// Open returns a Log that writes to path and rotates the file before it exceeds size bytes. Write
// errors are reported to log; the Log remains usable.
func Open(path string, size int64, log *slog.Logger) *Log {
	l := &Log{path: path, maxSize: size, log: log, records: make(chan Record, queueSize), done: make(chan struct{})}
	go l.run()
	return l
}

// Write queues a record without blocking. If the queue is full, the record is dropped and counted.
// Write does nothing on a nil Log.
func (l *Log) Write(r Record) {
	if l == nil {
		return
	}
	r.shorten(maxWrittenText)
	select {
	case l.records <- r:
	default:
		l.lost.Add(1)
	}
}

// Close writes the queued records and closes the file. Write must not be called after Close.
func (l *Log) Close() {
	if l == nil {
		return
	}
	l.closeOnce.Do(func() { close(l.records) })
	<-l.done
}

func (l *Log) run() {
	defer close(l.done)
	for r := range l.records {
		l.append(r)
	}
	if l.file != nil {
		l.file.Close()
	}
}

// append writes one record, or counts it as lost.
func (l *Log) append(r Record) {
	r.Lost = l.lost.Swap(0)
	err := l.write(r)
	if err == nil {
		if l.failing || r.Lost > 0 {
			l.log.Warn("Writing to the audit log has resumed", "file", l.path, "lost", r.Lost)
		}
		l.failing = false
		return
	}
	l.lost.Add(r.Lost + 1)
	if !l.failing {
		l.log.Error("The audit log cannot be written: records are dropped until writing succeeds", "file", l.path, "error", err)
	}
	l.failing = true
}

func (l *Log) write(r Record) error {
	var line bytes.Buffer
	e := json.NewEncoder(&line)
	e.SetEscapeHTML(false)
	if err := e.Encode(r); err != nil {
		return err
	}
	text := escapeControls(line.Bytes())
	if err := l.prepare(int64(len(text))); err != nil {
		return err
	}
	n, err := l.file.Write(text)
	if err == nil {
		l.size += int64(n)
		return nil
	}
	if n > 0 { // remove the partial line
		err = errors.Join(err, l.truncate())
	}
	return errors.Join(err, l.closeFile())
}

// prepare opens the file if necessary, and rotates it if n more bytes would exceed the size limit.
func (l *Log) prepare(n int64) error {
	if l.file != nil {
		if onDisk, err := os.Stat(l.path); err != nil || !l.isOpenFile(onDisk) { // another program moved or removed the file
			if err := l.closeFile(); err != nil {
				return err
			}
		} else {
			l.size = onDisk.Size() // another program may have emptied the file
		}
	}
	if l.file == nil {
		if err := l.open(); err != nil {
			return err
		}
	}
	if l.size == 0 || l.size+n <= l.maxSize {
		return nil
	}
	if err := errors.Join(l.closeFile(), logging.Rotate(l.path, maxRotatedFiles, logging.StopOnError)); err != nil {
		return err
	}
	return l.open()
}

// truncate cuts the file to its known size. Windows refuses that through a handle that only appends.
func (l *Log) truncate() error {
	if onDisk, err := os.Stat(l.path); err == nil && l.isOpenFile(onDisk) {
		return os.Truncate(l.path, l.size)
	}
	return l.file.Truncate(l.size)
}

func (l *Log) isOpenFile(onDisk os.FileInfo) bool {
	opened, err := l.file.Stat()
	return err == nil && os.SameFile(opened, onDisk)
}

func (l *Log) open() error {
	f, err := os.OpenFile(filepath.Clean(l.path), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	l.file, l.size = f, info.Size()
	var last [1]byte
	if n, _ := f.ReadAt(last[:], l.size-1); n == 1 && last[0] != '\n' { // a crash has left a partial line
		if _, err := f.WriteString("\n"); err != nil {
			return errors.Join(err, l.closeFile())
		}
		l.size++
	}
	return nil
}

func (l *Log) closeFile() error {
	f := l.file
	l.file = nil
	return f.Close()
}
