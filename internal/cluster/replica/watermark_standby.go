package replica

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
)

// WatermarkFile is the name of the file that records the end of the log.
const WatermarkFile = fileWatermark

// MarkLog records the end of a standby's flushed log in the watermark of dir. That watermark has no identity.
func MarkLog(fs vfs.FS, dir string, log *wal.Log) error {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	return n.writeMeta(fileWatermark, watermark{Flushed: lastPosition(log)}.encode())
}

// CheckLog returns wal.ErrCorrupt if a standby's log ends before the watermark of dir. It replaces a
// watermark that is missing, damaged or behind the log.
func CheckLog(fs vfs.FS, dir string, log *wal.Log) error {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	switch m, err := n.readWatermark(); {
	case err != nil && !errors.Is(err, errDamaged):
		return err
	case log.LastIndex() < m.Flushed.Index:
		return fmt.Errorf("%w; to accept that loss, stop the node and delete %s", shortLog(log.LastIndex(), m.Flushed), n.path(fileWatermark))
	case log.LastIndex() == m.Flushed.Index:
		return nil
	}
	return MarkLog(fs, dir, log)
}

// adoptWatermark passes a standby's watermark to its new identity, which would otherwise ignore it.
func (n *Node) adoptWatermark(ident membership.Identity) error {
	m, err := n.readWatermark()
	if err == nil && (m.ID != 0 || m.Flushed.Index == 0) {
		return nil
	}
	m.ID, m.Cluster, m.Incarnation = ident.ID, ident.Cluster, ident.Incarnation
	m.Stopped = err == nil // a standby's watermark does not lag
	return n.writeMeta(fileWatermark, m.encode())
}
