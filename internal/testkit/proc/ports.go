package proc

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// Test ports lie below the kernel's ephemeral range, which starts at 32768. A port in that range is
// unsafe while the node that owns it is down: any outgoing connection could take the port, and a
// client that keeps dialing it eventually connects to itself. Each test process reserves blocks of
// ports until it exits.
const (
	firstPort = 12000
	blockSize = 100
	blocks    = 200
)

var ports struct {
	sync.Mutex
	next, end int
	locks     []*os.File // lock files of the reserved blocks
}

// Ports returns n free ports. It never returns a port twice, or a port that another running test
// process has reserved.
func Ports(n int) ([]int, error) {
	ports.Lock()
	defer ports.Unlock()
	var list []int
	for len(list) < n {
		if ports.next == ports.end {
			if err := claimBlock(); err != nil {
				return nil, err
			}
		}
		if free(ports.next) {
			list = append(list, ports.next)
		}
		ports.next++
	}
	return list, nil
}

// free reports whether a port is unused on all local addresses.
func free(port int) bool {
	// A child that is forked meanwhile would keep the listener open until it executes its program.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	l, err := net.Listen("tcp", fmt.Sprintf(":%d", port))
	if err != nil {
		return false
	}
	return l.Close() == nil
}

// claimBlock reserves a block of ports by locking its file. The kernel releases the lock when the
// process exits.
func claimBlock() error {
	dir := filepath.Join(os.TempDir(), fmt.Sprintf("quorate-ports-%d", os.Getuid()))
	for i := range blocks {
		block := (os.Getpid() + i) % blocks
		f, err := lockFile(filepath.Join(dir, fmt.Sprint(block)), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			ports.locks = append(ports.locks, f)
			ports.next = firstPort + block*blockSize
			ports.end = ports.next + blockSize
			return nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return err
		}
	}
	return fmt.Errorf("all test ports are reserved: see %s", dir)
}

// lockFile creates a file and locks it as flock(2) does. Closing the file releases the lock.
func lockFile(path string, how int) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), how); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return f, nil
}
