//go:build !linux

package platform

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// DropCache does nothing.
func DropCache(uintptr) {}

// StartWriteback does nothing.
func StartWriteback(uintptr, int64, int64) {}

// RelaxTimers does nothing.
func RelaxTimers() {}

// SyncData calls the method of f.
func SyncData(f interface{ SyncData() error }, _ uintptr) error { return f.SyncData() }

// Unresponsive always reports false. On these systems, keep-alive probes and the retransmission
// timeout close the connection to an unresponsive peer.
func Unresponsive(syscall.RawConn, time.Duration) bool { return false }

// PeerClosed always reports false. On these systems, the next write shows that a peer has gone.
func PeerClosed(syscall.RawConn) bool { return false }

// withAlias reaches the directory through a temporary symbolic link.
func withAlias(path string, do func(string) error) error {
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return err
	}
	temp, err := os.MkdirTemp("", "q")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	link := filepath.Join(temp, "d")
	if err := os.Symlink(dir, link); err != nil {
		return fmt.Errorf("the path is too long for a socket; use a shorter data directory: %w", err)
	}
	return do(filepath.Join(link, filepath.Base(path)))
}
