package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	latestFile  = "LATEST-BACKUP" // next to readersFile
	maxLocation = 4096            // bytes
)

// ErrReceipt is returned for a Receipt with invalid fields.
var ErrReceipt = errors.New("invalid backup receipt")

// A Receipt describes a completed backup. The program that made the backup sends it to the node,
// because the node cannot determine whether the files were stored.
type Receipt struct {
	Time     time.Time `json:"time"`               // when the checkpoint was created
	Position wal.Index `json:"position"`           // the last log entry in the checkpoint
	Bytes    int64     `json:"bytes"`              // size of the checkpoint's files
	Location string    `json:"location,omitempty"` // HOST:DIRECTORY; empty for a streamed backup
}

// A Recorder is a Source that remembers its latest backup.
type Recorder interface {
	Record(ctx context.Context, r Receipt) error
}

// sendReceipt reports a completed backup to its source. Errors are ignored, because the backup is
// valid without a receipt.
func sendReceipt(ctx context.Context, src Source, c *Copy, o Options) {
	to, ok := src.(Recorder)
	if !ok {
		return
	}
	r := Receipt{Time: c.Time, Position: c.Position, Location: o.Reader}
	for _, f := range c.Files {
		r.Bytes += f.Size
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_ = to.Record(ctx, r)
}

// Record implements Recorder.
func (r *Remote) Record(ctx context.Context, receipt Receipt) error {
	text, err := json.Marshal(receipt)
	if err != nil {
		return err
	}
	body, err := r.send(ctx, http.MethodPut, "/backups/latest", bytes.NewReader(text))
	if err != nil {
		return err
	}
	return body.Close()
}

// Record implements Recorder. The receipt survives a restart.
func (k *Keeper) Record(_ context.Context, r Receipt) error {
	if r.Time.IsZero() || r.Bytes < 0 || len(r.Location) > maxLocation {
		return fmt.Errorf("%w: time is required, bytes must not be negative, and location may have at most %d bytes", ErrReceipt, maxLocation)
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	k.recording.Lock()
	defer k.recording.Unlock()
	return writeMetaFile(k.cfg.FS, k.cfg.FS.PathDir(k.cfg.Dir), latestFile, append(text, '\n'))
}

// An Activity describes the backups and standby sites that read from one node.
type Activity struct {
	Latest  *Receipt    `json:"latest,omitempty"`  // the last backup that was completed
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

// Activity returns the node's latest backup and its log readers.
func (k *Keeper) Activity() (Activity, error) {
	a := Activity{Readers: []LogReader{}}
	text, err := readMetaFile(k.cfg.FS, k.cfg.FS.PathDir(k.cfg.Dir), latestFile)
	if err == nil && text != nil {
		err = json.Unmarshal(text, &a.Latest)
	}
	if err != nil {
		a.Latest, a.Problem = nil, "cannot read the record of the latest backup: "+err.Error()
	}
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
