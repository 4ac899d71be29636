package backup

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
)

// An Activity describes the cluster's latest backup, and the backups and standby sites that read from one node.
type Activity struct {
	Latest  *Receipt    `json:"latest,omitempty"`  // the last backup that was completed on any member
	Problem string      `json:"problem,omitempty"` // why Latest is unknown
	Running int         `json:"running"`           // checkpoints that are being copied
	Readers []LogReader `json:"readers"`           // sorted by name
}

// A LogReader is a backup directory or a standby site that has read the node's log within a day.
type LogReader struct {
	Name        string    `json:"name"`
	Position    wal.Index `json:"position"` // the last entry that the reader had at its last request
	Behind      uint64    `json:"behind"`   // committed entries after Position
	LastContact time.Time `json:"lastContact"`
}

// Activity returns the latest backup and the node's log readers.
func (k *Keeper) Activity() (Activity, error) {
	latest := k.latest.Load()
	a := Activity{Latest: latest.receipt, Problem: latest.problem, Readers: []LogReader{}}
	_, last, err := k.cfg.Log.Committed(noReader, 0)
	if err != nil {
		return Activity{}, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	a.Running = len(k.checkpoints)
	for name, r := range k.readers {
		a.Readers = append(a.Readers, LogReader{Name: name, Position: r.Has, Behind: uint64(last - min(last, r.Has)), LastContact: r.At})
	}
	slices.SortFunc(a.Readers, func(a, b LogReader) int { return cmp.Compare(a.Name, b.Name) })
	return a, nil
}
