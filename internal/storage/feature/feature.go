// Package feature lists the features that earlier releases lack, and decides whether a cluster can
// use them.
//
// Each node reports one version to the others: 3 in release 0.2, 6 in release 0.3, and Latest in this
// one. Release 0.1 reports none. To add a feature, raise Latest unless it is unreleased, and add a line
// to the table. A feature that changes the log must have the rule Logged.
package feature

import (
	"errors"
	"fmt"
)

// Latest is the version that this release reports.
const Latest = 7

// A Feature needs Version or a later one on the other nodes.
type Feature struct {
	Version uint64
	Rule    Rule
}

// The features. Their versions are part of the protocol between nodes, and never change.
var (
	Bin         = Feature{3, Logged}     // operations on the bin
	XA          = Feature{3, Logged}     // prepared branches
	Payloads    = Feature{4, Logged}     // compressed bodies and blob messages
	Handover    = Feature{5, Connected}  // the volatile state survives a planned transfer
	Edges       = Feature{6, Connected}  // the master serves the clients of other nodes; only the master is asked
	RetainedLog = Feature{6, Remembered} // snapshots contain log segments
	WideFanOut  = Feature{7, Logged}     // a message has more targets than fit into one operation
	VolatileXA  = Feature{7, Logged}     // a later master commits prepared sends to volatile targets; needs no activation
	SenderKeys  = Feature{7, Logged}     // the duplicate keys of a forwarded message include its sender; needs no activation
	DrainCheck  = Feature{7, Connected}  // the master reports what a drain would discard; only the master is asked
	QueueRetain = Feature{7, Logged}     // topics retain the messages that a queue forwards to them; needs no activation
)

// A Rule says how a member counts while it is unreachable.
type Rule uint8

const (
	// Logged needs all members once, and the log then records the version. From then on, only a node
	// that has reported a downgrade prevents the feature.
	Logged Rule = iota
	// Remembered needs a report from each member since this process started. The last report counts.
	Remembered
	// Connected ignores unreachable nodes.
	Connected
)

// A Node is what this node knows about another one.
type Node struct {
	Name            string
	Member, Learner bool
	Vacant          bool // no node has taken this seat yet
	Up              bool
	Reports         uint64 // the version reported on the current connection, or 0
	Known           bool   // Last is valid
	Last            uint64 // the version that the node ran when it was last seen
}

// A Cluster is what this node knows about the others.
type Cluster struct {
	Formed bool // the members are known
	Nodes  []Node
}

// Check returns an error that names a node which prevents the use of f. logged means that the log
// has recorded f.Version.
func (c Cluster) Check(f Feature, logged bool) error {
	if !c.Formed && f.Rule != Connected {
		return errors.New("the cluster members are not known yet")
	}
	for _, n := range c.Nodes {
		var earlier, unknown bool
		switch {
		case f.Rule == Connected:
			earlier = n.Up && n.Reports < f.Version
		case f.Rule == Logged && !logged && (n.Member || n.Vacant || n.Learner && n.Up):
			earlier, unknown = n.Reports < f.Version, !n.Up
		case n.Member || n.Learner:
			earlier, unknown = n.Known && n.Last < f.Version, !n.Known && n.Member && f.Rule == Remembered
		}
		if unknown {
			return fmt.Errorf("node %s is unreachable and may run an earlier version", n.Name)
		}
		if earlier {
			return fmt.Errorf("node %s runs an earlier version", n.Name)
		}
	}
	return nil
}
