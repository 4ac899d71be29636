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
