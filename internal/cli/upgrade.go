package cli

import (
	"math"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

// This file serves a master of release 0.5. Delete it together with config.ContainerMemory, and let sizeLimits fall back on
// limits.OneMessage.

// guessSizeLimits returns the highest limits that a master can have which does not report them. A node behind a local socket
// has the memory limit of this command.
func guessSizeLimits(node *console.Client) broker.SizeLimits {
	var granted int64
	if !node.IsRemote() {
		granted = config.ContainerMemory()
	}
	return broker.SizeLimits{Body: int(limits.LargestFrame(limits.BaseMemory, granted)), Header: math.MaxInt32 / 4}
}
