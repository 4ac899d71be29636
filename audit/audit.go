// Package audit writes who has done what: a line of JSON for each login, each refused
// login and each change by an operator, in a file of its own.
//
//	{"time":"2026-05-04T10:11:12.345Z","user":"ann","source":"10.1.2.3:51234","what":"login","protocol":"stomp+1.2"}
//	{"time":"2026-05-04T10:11:13.001Z","user":"root","source":"local socket, process 4711","what":"purge","on":"queue://orders"}
//
// The file is bounded: a full one is renamed to NAME.1, that one to NAME.2, and the last one
// goes. Nobody waits for the disk: what cannot be written is counted, and the count is written
// as soon as the disk takes it.
package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/logrotate"
)

// A Record is one line.
type Record struct {
	Time     time.Time `json:"time"`
	User     string    `json:"user"`
	Source   string    `json:"source"`
	What     string    `json:"what"` // login, login refused, an operation of the console, …
	Protocol string    `json:"protocol,omitempty"`
	On       string    `json:"on,omitempty"`    // what was changed
	Error    string    `json:"error,omitempty"` // why it was not
	Lost     int64     `json:"lost,omitempty"`  // records that could not be written before this one
}

const (
	maxRotatedFiles = 5    // full files beside the one that is written
	queueSize       = 4096 // records that wait for the disk at most
)

// A Log is a file that records are appended to. Its methods may be called by any goroutine.
type Log struct {
	path    string
	maxSize int64 // bytes of one file
	log     *slog.Logger

	records   chan Record
	lost      atomic.Int64
	closeOnce sync.Once
	done      chan struct{}

	// Of the writing goroutine.
	file    *os.File
	size    int64
	failing bool // the last record could not be written, which was said
}

// Open returns a log whose files have size bytes each at most. That the file cannot be written
// is told to log, and does not keep the log from being used.
func Open(path string, size int64, log *slog.Logger) *Log {
	l := &Log{path: path, maxSize: size, log: log, records: make(chan Record, queueSize), done: make(chan struct{})}
	go l.run()
	return l
}

// Write appends a record, later. It does not block. A nil Log takes nothing.
func (l *Log) Write(r Record) {
	if l == nil {
		return
	}
	select {
	case l.records <- r:
	default:
		l.lost.Add(1)
	}
}

// Close writes what was given to Write before, and closes the file. Nothing may be written
// afterwards.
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
			l.log.Warn("The audit log is written again", "file", l.path, "lost", r.Lost)
		}
		l.failing = false
		return
	}
	l.lost.Add(r.Lost + 1)
	if !l.failing {
		l.log.Error("The audit log cannot be written: records are lost until it can", "file", l.path, "error", err)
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
	if n > 0 { // no line is left half written
		err = errors.Join(err, l.file.Truncate(l.size))
	}
	return errors.Join(err, l.closeFile())
}

// prepare opens the file, and begins a new one if the next n bytes are too many for it.
func (l *Log) prepare(n int64) error {
	if l.file != nil {
		if onDisk, err := os.Stat(l.path); err != nil || !l.isOpenFile(onDisk) { // somebody has moved it
			if err := l.closeFile(); err != nil {
				return err
			}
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
	if err := errors.Join(l.closeFile(), logrotate.Rotate(l.path, maxRotatedFiles, logrotate.StopOnError)); err != nil {
		return err
	}
	return l.open()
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
	return nil
}

func (l *Log) closeFile() error {
	f := l.file
	l.file = nil
	return f.Close()
}
