//go:build !linux

package model

func (p *Process) readSystem() {}
