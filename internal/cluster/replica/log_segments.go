package replica

import "github.com/quorate/quorate/internal/storage/wal"

// LinkSegments creates hard links in dir to the log files that contain the committed entries lo to
// hi. See [wal.Log.Link].
func (n *Node) LinkSegments(lo, hi wal.Index, dir string) ([]wal.LinkedSegment, error) {
	return n.wal.Link(lo, hi, dir)
}

// LocateEntry returns the data of a committed entry and the offset of the data in its log file. The
// caller must not modify the data.
func (n *Node) LocateEntry(i wal.Index) (data []byte, offset int64, err error) {
	return n.wal.Locate(i)
}

// Lender lends the files of the log. See [wal.Lender].
func (n *Node) Lender() wal.Lender { return n.wal.Lender() }
