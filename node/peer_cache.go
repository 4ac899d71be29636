package node

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// knownFile keeps the last known link addresses of the other nodes, one a line,
// so that a node that starts while ZooKeeper is away finds them [S9]. It is a
// hint: without it, or with an old one, a node waits for ZooKeeper.
const knownFile = "KNOWN"

// recordFile keeps what this node saw of the founding record at ZooKeeper. An
// empty node that has it does not found another cluster.
const recordFile = "RECORD"

func (n *Node) savePeers(addrs []string) error {
	return n.writeHintFile(knownFile, []byte(strings.Join(addrs, "\n")+"\n"))
}

func (n *Node) loadPeers() []string {
	return strings.Fields(string(n.readHintFile(knownFile)))
}

func (n *Node) saveBootstrapRecord(record []byte) error { return n.writeHintFile(recordFile, record) }

// keep replaces a file in the store directory. Unlike atomicfile.Replace it does not flush,
// so a power cut can lose the file. A node starts without these files.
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

// kept returns what keep wrote, nothing if that cannot be read.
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
		n.log.Warn("A file with hints for the start could not be read", "file", path, "error", err)
		return nil
	}
	return data
}
