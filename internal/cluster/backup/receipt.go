package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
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
// because the node cannot determine whether the files were stored. The nodes pass the latest receipt
// on to each other, and each keeps it in a file. It is not in the log, because a backup needs no master.
type Receipt struct {
	Time     time.Time `json:"time"`               // when the checkpoint was created
	Position wal.Index `json:"position"`           // the last log entry in the checkpoint
	Bytes    int64     `json:"bytes"`              // size of the checkpoint's files
	Location string    `json:"location,omitempty"` // HOST:DIRECTORY; empty for a streamed backup

	// The node that records the receipt sets these fields.
	Node   string `json:"node,omitempty"`   // the member that was backed up
	Serial uint64 `json:"serial,omitempty"` // orders the receipts, so that one from a wrong clock cannot stay the latest
}

// Follows reports whether r is later than other, which may be nil.
func (r *Receipt) Follows(other *Receipt) bool {
	return other == nil || cmp.Or(cmp.Compare(r.Serial, other.Serial), r.Time.Compare(other.Time)) > 0
}

func (r *Receipt) check() error {
	if r.Time.IsZero() || r.Bytes < 0 || len(r.Location) > maxLocation {
		return fmt.Errorf("%w: time is required, bytes must not be negative, and location may have at most %d bytes", ErrReceipt, maxLocation)
	}
	return nil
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
	if err := r.check(); err != nil {
		return err
	}
	r.Node, r.Serial = k.cfg.About().Node, 1
	k.recording.Lock()
	defer k.recording.Unlock()
	if latest := k.Latest(); latest != nil {
		r.Serial = latest.Serial + 1
	}
	return k.keep(&r)
}

// Adopt keeps the receipt that another node knows, if it is later than this node's.
func (k *Keeper) Adopt(r *Receipt) error {
	k.recording.Lock()
	defer k.recording.Unlock()
	if r.check() != nil || !r.Follows(k.Latest()) {
		return nil
	}
	return k.keep(r)
}

// keep makes r the latest receipt, even if its file cannot be written. The caller holds k.recording.
func (k *Keeper) keep(r *Receipt) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	k.latest.Store(&latestReceipt{receipt: r})
	return writeMetaFile(k.cfg.FS, k.cfg.FS.PathDir(k.cfg.Dir), latestFile, append(text, '\n'))
}

// A latestReceipt is the content of latestFile, or the reason why it is unknown. Both are empty before the first backup.
type latestReceipt struct {
	receipt *Receipt
	problem string
}

func (k *Keeper) loadLatest() {
	var l latestReceipt
	text, err := readMetaFile(k.cfg.FS, k.cfg.FS.PathDir(k.cfg.Dir), latestFile)
	if err == nil && text != nil {
		err = json.Unmarshal(text, &l.receipt)
	}
	if err != nil {
		l = latestReceipt{problem: "cannot read the record of the latest backup: " + err.Error()}
	}
	k.latest.Store(&l)
}

// Latest returns the receipt of the cluster's latest backup, or nil. It does not block, and the result is read-only.
func (k *Keeper) Latest() *Receipt { return k.latest.Load().receipt }
