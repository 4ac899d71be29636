//go:build !linux

package model

func (p *Process) readSystem() {}

// fileServer returns "", because only Linux lists its mounts in a common format.
func fileServer(string) string { return "" }
