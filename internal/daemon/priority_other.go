//go:build !linux

package daemon

// LowerPriority does nothing where it is not known how.
func LowerPriority() {}
