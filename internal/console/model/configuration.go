package model

import (
	"fmt"

	"github.com/quorate/quorate/internal/config"
)

// Configured is implemented by a Node that can show its configuration.
type Configured interface {
	// RunningConfig returns the running configuration and its report. Both are read-only.
	RunningConfig() (*config.Config, *config.Report)
}

// A Limiter is a Node that lowers the configured limits to what its disks can hold.
type Limiter interface {
	// UsableLimits returns the limits of the store and of the temporary store that are in effect, in bytes.
	UsableLimits() (store, temp int64)
}

// Configuration returns the node's running configuration. It names users, permissions and files,
// so the user needs the role admin. The Config contains secrets, but the Report does not.
func (s *Session) Configuration() (*config.Config, *config.Report, error) {
	if err := s.May(Admin, "read the configuration"); err != nil {
		return nil, nil, err
	}
	n, ok := s.Node.(Configured)
	if !ok {
		return nil, nil, fmt.Errorf("%w: this node has no configuration", ErrMissing)
	}
	cfg, report := n.RunningConfig()
	return cfg, report, nil
}
