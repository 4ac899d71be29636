package faultfs

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"
)

// An operation is what a fault is asked about.
type operation string

const (
	create    operation = "create"
	remove    operation = "remove"
	rename    operation = "rename"
	overwrite operation = "write" // within the file's length
	extend    operation = "extend"
	flush     operation = "sync"
)

// slowness is by how much a slow disk delays a flush when nothing is said.
const defaultDelay = 100 * time.Millisecond

// fault is what is wrong with the disk just now.
type fault struct {
	mu      sync.RWMutex
	mode    string
	delay   time.Duration
	changed chan struct{} // closed when another mode is set; nil while all is well
}

// Set changes what is wrong with the disk:
//
//	ok        nothing
//	eio       nothing can be written, flushed, made or removed: EIO
//	eio-sync  flushes fail with EIO
//	full      what needs room fails with ENOSPC
//	hang      what changes something stands still until another mode is set
//	slow      each flush takes 100 ms more; slow:2s says how long
func (f *FS) Set(mode string) error {
	word, rest, _ := strings.Cut(mode, ":")
	delay := defaultDelay
	switch word {
	case "ok", "eio", "eio-sync", "full", "hang", "slow":
	default:
		return fmt.Errorf("disk: mode %q is not known", mode)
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

// admit lets an operation through, holds it up, or gives its error.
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
