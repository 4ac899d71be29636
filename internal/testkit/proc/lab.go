package proc

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/testkit/lab/orders"
)

// orderTime is how long a node may take to carry out an order.
const commandTimeout = 30 * time.Second

// Disk changes what is wrong with the disk of a node of the laboratory: "ok",
// "eio", "eio-sync", "full", "hang" or "slow", see faultfs.FS.Set. A node that is
// started has a sound disk.
func (n *Node) Disk(mode string) error { return n.sendCommand("disk " + mode) }

// Clock sets the clock on the wall of a node of the laboratory that much ahead of
// the true time, or behind it. A node that is started has the true time.
func (n *Node) Clock(offset time.Duration) error { return n.sendCommand("clock " + offset.String()) }

// PowerCut ends a node of the laboratory as a power cut does: what was not flushed
// is gone, or with an odd seed a part of it. It waits for the end.
func (n *Node) PowerCut(seed uint64) error {
	if !n.Running() {
		return nil
	}
	_ = n.Resume() // a process that is stopped cannot undo anything
	err := n.sendCommand(fmt.Sprintf("cut %d", seed))
	return errors.Join(err, n.Kill())
}

// A line is the way to a process that can be told what it suffers.
type controlConn struct {
	mu      sync.Mutex
	conn    net.Conn
	replies *bufio.Scanner
}

// connect prepares the command for orders. The caller closes theirs when the
// process runs.
func (l *controlConn) connect(cmd *exec.Cmd, root string) (childEnd *os.File, err error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("socket for orders: %w", err)
	}
	parentEnd, childEnd := os.NewFile(uintptr(fds[0]), "orders"), os.NewFile(uintptr(fds[1]), "orders")
	defer parentEnd.Close()
	conn, err := net.FileConn(parentEnd)
	if err != nil {
		childEnd.Close()
		return nil, fmt.Errorf("socket for orders: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		l.conn.Close()
	}
	l.conn, l.replies = conn, bufio.NewScanner(conn)
	cmd.ExtraFiles = []*os.File{childEnd} // the first one is orders.Socket
	cmd.Env = append(os.Environ(), orders.Root+"="+root)
	return childEnd, nil
}

func (n *Node) sendCommand(text string) error {
	n.control.mu.Lock()
	defer n.control.mu.Unlock()
	if n.control.conn == nil {
		return fmt.Errorf("%s: %s: it is no node of the laboratory, or was not started", n.Name, text)
	}
	if err := n.control.conn.SetDeadline(time.Now().Add(commandTimeout)); err != nil {
		return fmt.Errorf("%s: %s: %w", n.Name, text, err)
	}
	if _, err := fmt.Fprintln(n.control.conn, text); err != nil {
		return fmt.Errorf("%s: %s: %w", n.Name, text, err)
	}
	if !n.control.replies.Scan() {
		return fmt.Errorf("%s: %s: no answer: %w", n.Name, text, errors.Join(n.control.replies.Err(), os.ErrProcessDone))
	}
	if a := n.control.replies.Text(); a != "ok" {
		return fmt.Errorf("%s: %s: %s", n.Name, text, a)
	}
	return nil
}
