package model

import (
	"cmp"
	"errors"

	"github.com/quorate/quorate/internal/console"
)

// InspectAction is the action of Inspect in the audit log.
const InspectAction = "inspect the node"

// An Inspector is a Node that can describe its configuration and its files.
type Inspector interface {
	// Inspect leaves out the disk, the certificates and the machine's memory.
	Inspect() console.Inspection
}

// Inspect returns the facts for "quorate doctor". They name files and weaknesses, so the user needs the role admin.
func (s *Session) Inspect() (console.Inspection, error) {
	if err := s.May(Admin, InspectAction); err != nil {
		return console.Inspection{}, err
	}
	n, ok := s.Node.(Inspector)
	if !ok {
		return console.Inspection{}, errors.New("this node cannot inspect itself")
	}
	in, f, machine := n.Inspect(), s.Figures(), int64(ReadProcess().Memory)
	in.DiskSize, in.DiskRoom, in.Certificates = f.DiskSize, f.DiskRoom, f.Certificates
	in.Memory = min(cmp.Or(in.Memory, machine), cmp.Or(machine, in.Memory))
	in.FileServer = fileServer(s.Status().Store.Directory)
	return in, nil
}
