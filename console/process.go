package console

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/quorate/quorate/internal/platform"
)

// Process returns the id of the node's process as the caller's kernel counts, whatever the
// node itself takes it for: in a container it has another one. It is 0 if the caller cannot
// see the process. A node that hangs is found, too, since the kernel answers for it.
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
		return 0, fmt.Errorf("%s: whose socket it is: %w", c.path, err)
	}
	return peer.PID, nil
}
