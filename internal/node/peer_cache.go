package node

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// knownFile caches the last known replication addresses of the other nodes, one per line. It lets a
// node find its peers if it starts during a ZooKeeper outage [S9]. The file is only a hint: if it
// is missing or stale, the node waits for ZooKeeper.
const knownFile = "KNOWN"

// recordFile caches the bootstrap record that this node read from ZooKeeper. An empty node that has
// this file does not bootstrap a second cluster.
const recordFile = "RECORD"

func (n *Node) savePeers(addrs []string) error {
	return n.writeHintFile(knownFile, []byte(strings.Join(addrs, "\n")+"\n"))
}

func (n *Node) loadPeers() []string {
	return strings.Fields(string(n.readHintFile(knownFile)))
}

// saveBootstrapRecord writes recordFile durably. The driver calls it only when the record changes.
func (n *Node) saveBootstrapRecord(record []byte) error {
	return disk.ReplaceFile(n.env.FS, n.cfg.Store.Dir, recordFile, record, "node")
}

// writeHintFile replaces a file in the store directory. Unlike disk.ReplaceFile it does not
// flush, so a power failure can lose the file. A node can start without such a file.
func (n *Node) writeHintFile(name string, data []byte) error {
	path := filepath.Join(n.cfg.Store.Dir, name)
	f, err := n.env.FS.Create(path+".tmp", vfs.DiskWriteCategory("node"))
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return n.env.FS.Rename(path+".tmp", path)
}

// readHintFile returns the contents of a file in the store directory, or nil if it cannot be
// read.
func (n *Node) readHintFile(name string) []byte {
	path := filepath.Join(n.cfg.Store.Dir, name)
	f, err := n.env.FS.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var data []byte
	if err == nil {
		data, err = io.ReadAll(f)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		n.log.Warn("Cannot read a startup hint file", "file", path, "error", err)
		return nil
	}
	return data
}
