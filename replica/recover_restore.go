package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/wal"
)

// A store that was copied from a cluster becomes that of a new one in the way of a rescued
// store, see rescue.go. It gets an identity of its own besides: the node that the copy is
// from may still be there.

// ClusterOf returns the cluster that a membership, as a Machine keeps it, is of.
func ClusterOf(membership []byte) ([16]byte, error) {
	_, table, err := decodeMembership(membership)
	if err != nil {
		return [16]byte{}, err
	}
	return table.Cluster, nil
}

// Refound makes the state and the log in dir, which are copies from the cluster old, those
// of a new cluster, which goes on alone and takes in empty nodes. The directory has no
// identity yet; that comes last, and decides.
func Refound(fs vfs.FS, dir string, old [16]byte) error {
	if _, err := seat.LoadIdentity(fs, dir); !isNotExist(err) {
		return errors.Join(fmt.Errorf("%s has an identity: %w", dir, ErrFounded), err)
	}
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	ident := seat.NewIdentity("")
	ident.Cluster = seat.Successor(old, time.Now())
	if err := n.writeRecovery(recoveryRecord{next: ident.Cluster, former: old}); err != nil {
		return err
	}
	return ident.Save(fs, dir)
}

// TakeFounding puts the founding record of the store in dir into a copy of it, also one that
// its node has put aside together with a damaged log. A damaged one is left out: because of it
// the new store's node would take its log for damaged, too.
func TakeFounding(fs vfs.FS, dir, to string) error {
	path := fs.PathJoin(dir, fileBootstrap)
	if _, err := fs.Stat(path); isNotExist(err) {
		all := listMovedAside(fs, dir, fileBootstrap)
		if len(all) == 0 {
			return nil
		}
		path = all[len(all)-1]
	}
	copied := &Node{cfg: Config{Dir: to}, fs: fs}
	if err := vfs.Copy(fs, path, copied.path(fileBootstrap)); err != nil {
		return err
	}
	if _, err := copied.readMeta(fileBootstrap); errors.Is(err, errDamaged) {
		return fs.Remove(copied.path(fileBootstrap))
	}
	return nil
}

// Founding returns where the log of the founder in dir begins, and the membership there; 0 if
// the node was no founder. Its state may not be there yet.
func Founding(fs vfs.FS, dir string) (index wal.Index, term uint64, membership []byte, err error) {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	b, err := n.readMeta(fileBootstrap)
	if err != nil || len(b) == 0 {
		return 0, 0, nil, err
	}
	t, err := seat.Decode(b[1:])
	if err != nil {
		return 0, 0, nil, fmt.Errorf("founding record: %w", err)
	}
	_, membership = bootstrapMembership(t)
	return bootstrapIndex, bootstrapTerm, membership, nil
}

// Committed returns committed entries from one on, as many as fit into maxBytes but at
// least one, and the last that this node has applied. There are none above it.
func (n *Node) Committed(from wal.Index, maxBytes int) (es []wal.Entry, last wal.Index, err error) {
	// What is committed may not be in the own log yet, or another entry in its place. What is
	// applied is there.
	last, _, _ = n.cfg.Machine.Applied()
	if from <= last {
		es, err = n.wal.Entries(from, last+1, maxBytes)
	}
	return es, last, err
}

// KeepLog has the log above an entry kept for somebody who reads it now and then, as long
// as it stays within Limits.LogBytes. Nobody reads it when above is the highest index.
func (n *Node) KeepLog(above wal.Index) { n.retainAbove.Store(uint64(above)) }

// TermOf returns the term of an entry that is in the log, or is the one before it.
func (n *Node) TermOf(i wal.Index) (uint64, error) { return n.wal.Term(i) }
