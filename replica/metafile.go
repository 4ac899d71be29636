package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/durable"
	"github.com/quorate/quorate/internal/atomicfile"
)

// Small files of a node's directory: magic 4 | version 1 | payload | CRC-32C 4
// of all before. Each is replaced as a whole.
const (
	fileBootstrap = "FOUNDING"  // the founding record, see founding.go
	fileRecovery  = "RESCUE"    // a person made this store go on alone, see rescue.go
	fileInstall   = "INSTALL"   // a snapshot's installation is under way
	fileLoss      = "LOSS"      // how far the master was that this node lost last
	fileSucceeded = "SUCCEEDED" // this store's cluster was given up, see succession.go
	filePeers     = "PEERS"     // highest incarnation seen of each identity
	filePort      = "PORT"      // where links listened last, when the port is left open

	metaVersion  = 1
	diskCategory = vfs.DiskWriteCategory("replica")
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errDamaged = errors.New("file is damaged")
	errNewer   = errors.New("file is of a newer version")
	metaMagic  = map[string]string{fileBootstrap: "QFND", fileInstall: "QINS", filePeers: "QPRS", filePort: "QPRT", fileRecovery: "QRSC", fileLoss: "QLSS", fileSucceeded: "QSUC"}
)

// writeSealed replaces a file: when it returns nil the new content is durable.
func (n *Node) writeMeta(name string, payload []byte) error {
	b := append([]byte(metaMagic[name]), metaVersion)
	b = append(b, payload...)
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	if err := atomicfile.Replace(n.fs, n.cfg.Dir, name, b, diskCategory); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// readSealed returns a file's payload, nil when there is none.
func (n *Node) readMeta(name string) ([]byte, error) {
	b, err := readAll(n.fs, n.path(name))
	if isNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if len(b) < 9 || string(b[:4]) != metaMagic[name] ||
		crc32.Checksum(b[:len(b)-4], castagnoli) != binary.LittleEndian.Uint32(b[len(b)-4:]) {
		return nil, fmt.Errorf("read %s: %w", name, errDamaged)
	}
	if b[4] > metaVersion {
		return nil, fmt.Errorf("read %s: %w", name, errNewer)
	}
	return b[5 : len(b)-4], nil
}

func readAll(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(f)
	return b, errors.Join(err, f.Close())
}

// removeSealed removes a file durably.
func (n *Node) removeMeta(name string) error {
	if err := n.fs.Remove(n.path(name)); err != nil && !isNotExist(err) {
		return err
	}
	return durable.SyncDir(n.fs, n.cfg.Dir)
}
