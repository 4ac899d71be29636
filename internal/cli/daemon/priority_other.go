//go:build !linux

package daemon

// LowerPriority does nothing. It is implemented only for Linux.
func LowerPriority() {}
