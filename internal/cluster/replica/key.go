package replica

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/storage/disk"
)

// KeyDir is the suffix of the directory beside a store that keeps the node's key.
//
// The key outlives the store there, so a node whose store was moved away joins again without an
// approval. The store has a copy, because it may be all that outlives a container or moves to
// another machine. Snapshots and backups have neither.
const KeyDir = ".key"

// secretFiles are the metadata files with the node's key or the cluster's secret. Only the node's user can read them.
var secretFiles = []string{fileKey, fileTrust, fileBootstrap}

// SecretFiles returns the paths of the secret files that belong to the store in dir. Some may not exist.
func SecretFiles(fs vfs.FS, dir string) []string {
	all := []string{fs.PathJoin(dir+KeyDir, fileKey)}
	for _, name := range secretFiles {
		all = append(all, fs.PathJoin(dir, name))
	}
	return all
}

// OpenKey loads or creates the key of a node that has no replica yet, such as a standby node. The caller
// has locked the store directory dir.
func OpenKey(fs vfs.FS, dir string, log *slog.Logger) (*nodekey.Key, error) {
	n := &Node{cfg: Config{Dir: dir}, fs: fs, log: log}
	err := n.openKey()
	return n.key, err
}

// openKey loads or creates this node's key, and writes the copies that are missing or damaged.
func (n *Node) openKey() error {
	beside := &Node{cfg: Config{Dir: n.cfg.Dir + KeyDir}, fs: n.fs}
	n.closeToOthers()
	inside, err := n.readSeed()
	if err != nil && !errors.Is(err, errDamaged) {
		return err
	}
	outside, _ := beside.readSeed() // an unreadable copy is written again below
	switch {
	case inside != nil:
		n.seed = *inside
	case outside != nil:
		n.seed = *outside
	default:
		n.seed = nodekey.NewSeed()
	}
	n.key = nodekey.New(n.seed)
	if outside == nil {
		if err := errors.Join(disk.MakeDir(n.fs, beside.cfg.Dir, 0o700), beside.writeMeta(fileKey, n.seed[:])); err != nil {
			n.log.Info("This node keeps its key only in the store directory, so a new store gets a new key", "error", err)
		}
	}
	if inside == nil {
		return n.saveKey()
	}
	return nil
}

// closeToOthers corrects the modes that an earlier release, a mount point or a copy has given to the store and its secrets.
// The owner's group keeps its access to the messages, because a package or Kubernetes may have granted that.
func (n *Node) closeToOthers() {
	err := disk.KeepPrivate(n.fs, n.cfg.Dir)
	for _, path := range SecretFiles(n.fs, n.cfg.Dir) {
		err = errors.Join(err, disk.KeepSecret(n.fs, path))
	}
	if err != nil {
		n.log.Warn("Cannot make this node's files private", "error", err)
	}
}

func (n *Node) saveKey() error { return n.writeMeta(fileKey, n.seed[:]) }

// readSeed returns the content of the key file, or nil if there is none.
func (n *Node) readSeed() (*nodekey.Seed, error) {
	b, err := n.readMeta(fileKey)
	if b == nil {
		return nil, err
	}
	if len(b) != len(nodekey.Seed{}) {
		return nil, fmt.Errorf("read %s: %w", fileKey, errDamaged)
	}
	return (*nodekey.Seed)(b), nil
}

// Key returns this node's key.
func (n *Node) Key() *nodekey.Key { return n.key }
