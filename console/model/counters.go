package model

import (
	"time"

	"github.com/quorate/quorate/histogram"
)

// Figures are what a node has counted since its process began, and what it knows of its machine.
type Figures struct {
	Flushes histogram.Counts // of the log to this node's disk
	Commits histogram.Counts // of what this node wrote as the master: until a majority had flushed it

	Elections  uint64        // masters that this node has seen elected
	Promotions uint64        // of this node
	Failures   uint64        // promotions that came to nothing
	Headless   time.Duration // without a master, in all
	Failover   time.Duration // of the last promotion: from the loss of the master before until clients were accepted

	Logins []Logins // by protocol

	DiskSize, DiskRoom int64 // bytes of the disk, and those that clients may still fill; -1: not known

	Certificates []Certificate
}

// Logins are those of one protocol: "console" is one.
type Logins struct {
	Protocol         string
	Accepted, Failed uint64
}

// A Certificate is one that this node shows to others.
type Certificate struct {
	Subject string
	Expires time.Time
}
