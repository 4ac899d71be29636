package proc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/internal/testkit/balances"
)

// CheckBalances returns an error if the node is a running master and the message balance of
// one of its destinations is wrong. Stop and the cleanup of each test call it.
func (n *Node) CheckBalances(ctx context.Context) error {
	if !n.Running() || paused(n.Pid()) {
		return nil
	}
	if err := balances.Check(ctx, filepath.Join(n.Dir, "quorate.sock")); err != nil {
		return fmt.Errorf("%s: %w", n.Name, err)
	}
	return nil
}

// CheckBalances checks the balances of the master, see Node.CheckBalances.
func (c *Cluster) CheckBalances(ctx context.Context) error {
	var errs []error
	for _, n := range c.Nodes {
		errs = append(errs, n.CheckBalances(ctx))
	}
	return errors.Join(errs...)
}

// auditBalances checks the balances and keeps the result for the cleanup of the test.
func (n *Node) auditBalances(ctx context.Context) {
	err := n.CheckBalances(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unbalanced = errors.Join(n.unbalanced, err)
}

// finalBalances returns the wrong balances of the whole test: the current ones, those that
// Stop found, and the first one that the node itself has logged.
func (n *Node) finalBalances() error {
	n.auditBalances(context.Background()) // the test's own context has ended
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.Log != nil {
		if line := n.Log.Find(0, "The message balance is wrong"); line != "" {
			return errors.Join(n.unbalanced, fmt.Errorf("%s logged: %s", n.Name, line))
		}
	}
	return n.unbalanced
}

// paused reports whether a signal has stopped the process.
func paused(pid int) bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)) // a process that has ended is not paused
	return bytes.Contains(stat, []byte(") T "))
}
