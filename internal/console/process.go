package console

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/quorate/quorate/internal/base/platform"
)

// Process returns the node's process id in the caller's PID namespace. A node in a container sees a
// different id for itself. The result is 0 if the process is not visible to the caller. Process
// gets the id from the kernel, so it works even if the node hangs.
func (c *Client) Process(ctx context.Context) (int, error) {
	conn, err := dial(ctx, c.path)
	if errors.Is(err, fs.ErrNotExist) || platform.Is(err, syscall.ECONNREFUSED) {
		return 0, fmt.Errorf("%s: %w", c.path, ErrNotRunning)
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", c.path, err)
	}
	defer conn.Close()
	peer, err := platform.PeerOf(conn)
	if err != nil {
		return 0, fmt.Errorf("%s: identify the process that owns the socket: %w", c.path, err)
	}
	return peer.PID, nil
}
