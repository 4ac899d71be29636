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

// commandTimeout is how long a lab node may take to execute a control command.
const commandTimeout = 30 * time.Second

// Disk sets the fault mode of a lab node's disk: "ok", "eio", "eio-sync", "full", "hang" or "slow";
// see faultfs.FS.Set. Starting the node resets the mode to "ok".
func (n *Node) Disk(mode string) error { return n.sendCommand("disk " + mode) }

// Clock sets the offset of a lab node's wall clock from the real time. The offset may be negative.
// Starting the node resets it to InitialClock.
func (n *Node) Clock(offset time.Duration) error { return n.sendCommand("clock " + offset.String()) }

// PowerCut simulates a power cut on a lab node and waits for the process to exit. With an even seed
// all unflushed data is lost. With an odd seed a random part of it survives.
func (n *Node) PowerCut(seed uint64) error {
	if !n.Running() {
		return nil
	}
	_ = n.Resume() // a paused process cannot revert its files
	err := n.sendCommand(fmt.Sprintf("cut %d", seed))
	return errors.Join(err, n.Kill())
}

// A controlConn is the test's end of a lab node's control socket.
type controlConn struct {
	mu      sync.Mutex
	conn    net.Conn
	replies *bufio.Scanner
}

// connect creates the control socket and passes it to cmd. The caller must close childEnd after
// starting the process.
func (l *controlConn) connect(cmd *exec.Cmd, root string) (childEnd *os.File, err error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("create the control socket: %w", err)
	}
	parentEnd, childEnd := os.NewFile(uintptr(fds[0]), "orders"), os.NewFile(uintptr(fds[1]), "orders")
	defer parentEnd.Close()
	conn, err := net.FileConn(parentEnd)
	if err != nil {
		childEnd.Close()
		return nil, fmt.Errorf("create the control socket: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		l.conn.Close()
	}
	l.conn, l.replies = conn, bufio.NewScanner(conn)
	cmd.ExtraFiles = []*os.File{childEnd} // the first extra file becomes descriptor orders.Socket
	cmd.Env = append(cmd.Env, orders.Root+"="+root)
	return childEnd, nil
}

func (n *Node) sendCommand(text string) error {
	n.control.mu.Lock()
	defer n.control.mu.Unlock()
	if n.control.conn == nil {
		return fmt.Errorf("%s: %s: the node is not a lab node or was not started", n.Name, text)
	}
	if err := n.control.conn.SetDeadline(time.Now().Add(commandTimeout)); err != nil {
		return fmt.Errorf("%s: %s: %w", n.Name, text, err)
	}
	if _, err := fmt.Fprintln(n.control.conn, text); err != nil {
		return fmt.Errorf("%s: %s: %w", n.Name, text, err)
	}
	if !n.control.replies.Scan() {
		return fmt.Errorf("%s: %s: no reply: %w", n.Name, text, errors.Join(n.control.replies.Err(), os.ErrProcessDone))
	}
	if a := n.control.replies.Text(); a != "ok" {
		return fmt.Errorf("%s: %s: %s", n.Name, text, a)
	}
	return nil
}
