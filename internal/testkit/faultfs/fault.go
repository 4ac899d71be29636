package faultfs

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"
)

// An operation is a class of file system call that a fault can affect.
type operation string

const (
	create    operation = "create"
	remove    operation = "remove"
	rename    operation = "rename"
	overwrite operation = "write" // within the file's length
	extend    operation = "extend"
	flush     operation = "sync"
)

// defaultDelay is the delay per flush in mode "slow" if the mode specifies no duration.
const defaultDelay = 100 * time.Millisecond

// fault is the current fault mode of the disk.
type fault struct {
	mu      sync.RWMutex
	mode    string
	delay   time.Duration
	changed chan struct{} // closed when the mode changes; nil in mode "ok"
}

// Set changes the fault mode of the disk:
//
//	ok        no fault
//	eio       writes, flushes, creations and removals fail with EIO
//	eio-sync  flushes fail with EIO
//	full      operations that need space fail with ENOSPC
//	hang      modifying operations block until another mode is set
//	slow      each flush takes 100 ms longer; "slow:2s" sets the delay
func (f *FS) Set(mode string) error {
	word, rest, _ := strings.Cut(mode, ":")
	delay := defaultDelay
	switch word {
	case "ok", "eio", "eio-sync", "full", "hang", "slow":
	default:
		return fmt.Errorf("disk: unknown mode %q: use ok, eio, eio-sync, full, hang or slow", mode)
	}
	if rest != "" {
		d, err := time.ParseDuration(rest)
		if err != nil {
			return fmt.Errorf("disk: mode %q: %w", mode, err)
		}
		delay = d
	}
	f.fault.mu.Lock()
	defer f.fault.mu.Unlock()
	if f.fault.changed != nil {
		close(f.fault.changed)
		f.fault.changed = nil
	}
	f.fault.mode, f.fault.delay = word, delay
	if word != "ok" {
		f.fault.changed = make(chan struct{})
	}
	return nil
}

// injectFault applies the current fault mode to an operation. It may block, and it returns the
// error with which the operation must fail, or nil.
func (f *FS) injectFault(op operation, path string) error {
	for {
		f.fault.mu.RLock()
		mode, delay, changed := f.fault.mode, f.fault.delay, f.fault.changed
		f.fault.mu.RUnlock()
		failed := func(err syscall.Errno) error { return &os.PathError{Op: string(op), Path: path, Err: err} }
		switch {
		case changed == nil:
			return nil
		case mode == "hang":
			<-changed
			continue
		case mode == "eio", mode == "eio-sync" && op == flush:
			return failed(syscall.EIO)
		case mode == "full" && (op == create || op == extend):
			return failed(syscall.ENOSPC)
		case mode == "slow" && op == flush:
			select {
			case <-changed:
			case <-time.After(delay):
			}
		}
		return nil
	}
}
