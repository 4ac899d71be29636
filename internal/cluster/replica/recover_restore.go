package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A restored copy of a store starts a new cluster in the same way as a forced recovery; see
// recover_force.go. It also gets a new node identity, because the node that it was copied from may
// still be running.

// ClusterOf returns the cluster ID in a membership that a Machine has stored.
func ClusterOf(membership []byte) ([16]byte, error) {
	_, table, err := decodeMembership(membership)
	if err != nil {
		return [16]byte{}, err
	}
	return table.Cluster, nil
}

// Refound bootstraps a new cluster from the state and log in dir, which were copied from the
// cluster old. The new cluster starts with one voter and adds empty nodes. dir must not have an
// identity yet. The identity is the commit point.
func Refound(fs vfs.FS, dir string, old [16]byte) error {
	return refound(fs, dir, old, membership.Successor(old, time.Now()))
}

// RefoundBeside is like Refound, but the new cluster never fences the members of the old one.
func RefoundBeside(fs vfs.FS, dir string, old [16]byte) error {
	return refound(fs, dir, old, membership.Offshoot(old, time.Now()))
}

func refound(fs vfs.FS, dir string, old, next [16]byte) error {
	if _, err := membership.LoadIdentity(fs, dir); !isNotExist(err) {
		return errors.Join(fmt.Errorf("%s already has an identity: %w", dir, ErrFounded), err)
	}
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	ident := membership.NewIdentity("")
	ident.Cluster = next
	if err := n.writeRecovery(recoveryRecord{next: ident.Cluster, former: old}); err != nil {
		return err
	}
	if err := ident.Save(fs, dir); err != nil {
		return err
	}
	return n.adoptWatermark(ident)
}

// TakeFounding copies the bootstrap record from the store in dir to the store copy in to. It also
// finds a record that was moved aside with a damaged log. It skips a damaged record, which would
// make the new node treat its log as damaged too.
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
	b, err := readAll(fs, path)
	if err != nil {
		return err
	}
	if err := disk.ReplaceSecret(fs, to, fileBootstrap, b, diskCategory); err != nil {
		return err
	}
	if _, err := copied.readMeta(fileBootstrap); errors.Is(err, errDamaged) {
		return fs.Remove(copied.path(fileBootstrap))
	}
	return nil
}

// Founding returns the bootstrap position and initial membership of the store in dir. The Machine's
// state may not have reached that position yet. The index is 0 if the node did not take part in the
// bootstrap.
func Founding(fs vfs.FS, dir string) (index wal.Index, term uint64, stored []byte, err error) {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	b, err := n.readMeta(fileBootstrap)
	if err != nil || len(b) == 0 {
		return 0, 0, nil, err
	}
	t, err := membership.Decode(b[1:])
	if err != nil {
		return 0, 0, nil, fmt.Errorf("bootstrap record: %w", err)
	}
	_, stored = bootstrapMembership(t)
	return bootstrapIndex, bootstrapTerm, stored, nil
}

// Committed returns committed entries starting at from, up to maxBytes but at least one. It also
// returns the last index that this node has applied. It returns no entries beyond that index.
func (n *Node) Committed(from wal.Index, maxBytes int) (es []wal.Entry, last wal.Index, err error) {
	if err := n.failure(); errors.Is(err, ErrDiverged) {
		return nil, 0, err
	}
	// Use the applied index, not the commit index. A committed entry may not be in the local log
	// yet, or the log may still have a conflicting entry at that index.
	last, _, _ = n.cfg.Machine.Applied()
	if from <= last {
		es, err = n.wal.Entries(from, last+1, maxBytes)
	}
	return es, last, err
}

// KeepLog retains the entries after the given index for an occasional reader, as long as the log
// stays within Limits.LogBytes. The maximum index value means that there is no reader.
func (n *Node) KeepLog(above wal.Index) { n.retainAbove.Store(uint64(above)) }

// TermOf returns the term of an entry in the log, or of the entry just before the first.
func (n *Node) TermOf(i wal.Index) (uint64, error) { return n.wal.Term(i) }
