package model

import (
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
)

// Figures holds a node's counters since its process started, and measurements of its machine.
type Figures struct {
	Flushes replica.HistogramCounts // durations of log flushes to this node's disk
	Commits replica.HistogramCounts // time until a majority had flushed the entries that this node wrote as master

	Elections  uint64 // elections of a master that this node has seen
	Promotions uint64 // times that this node became master
	Failures   uint64 // promotions that failed

	SlowTransfers uint64 // times that this node gave up leadership because its disk was slow

	Headless time.Duration // total time without a master
	Failover time.Duration // for the last promotion, the time from the loss of the previous master until clients were accepted

	Logins []Logins // by protocol

	MaxClients int // connections that the descriptor limit allows; 0 on a standby site

	DiskSize, DiskRoom int64 // size of the disk and free space available to clients, in bytes; -1 if unknown

	Certificates []console.Certificate
}

// Logins counts the logins of one protocol. The console counts as the protocol "console".
type Logins struct {
	Protocol         string
	Accepted, Failed uint64
}
