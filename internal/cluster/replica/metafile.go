package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/storage/disk"
)

// Metadata files in the node's directory. Each is replaced atomically and has the format: magic (4
// bytes) | version (1) | payload | CRC-32C of the preceding bytes (4).
const (
	fileBootstrap = "FOUNDING"  // the bootstrap record; see bootstrap.go
	fileRecovery  = "RESCUE"    // an operator forced a recovery from this store; see recover_force.go
	fileInstall   = "INSTALL"   // a snapshot installation is in progress
	fileLoss      = "LOSS"      // log position of the last master that this node lost
	fileSucceeded = "SUCCEEDED" // a recovery replaced this store's cluster; see recover_fence.go
	filePeers     = "PEERS"     // highest incarnation seen for each peer
	filePort      = "PORT"      // last replication port, if the configured port is 0
	fileWatermark = "WATERMARK" // what the log must contain; see watermark.go
	fileTerms     = "TERMS"     // see history.go
	fileDiverged  = "DIVERGED"  // the last entry that the store shares with the cluster; see divergence.go
	fileKey       = "KEY"       // the node's private key; see key.go
	fileTrust     = "TRUST"     // the table by which the node admits peers; see admission.go

	fileIdentity = "IDENTITY" // has a format of its own; see package membership

	metaVersion  = 1
	guardVersion = 2 // the same format, for a damaged or diverged store; see savePeers
	diskCategory = vfs.DiskWriteCategory("replica")
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errDamaged = errors.New("file is damaged")
	errNewer   = errors.New("file was written by a newer version")
	metaMagic  = map[string]string{fileBootstrap: "QFND", fileInstall: "QINS", filePeers: "QPRS", filePort: "QPRT", fileRecovery: "QRSC", fileLoss: "QLSS", fileSucceeded: "QSUC",
		fileWatermark: "QWMK", fileTerms: "QTRM", fileDiverged: "QDIV", fileKey: "QKEY", fileTrust: "QTRU"}
)

func metaFiles() []string { return slices.Sorted(maps.Keys(metaMagic)) }

func encodeMeta(name string, version byte, payload []byte) []byte {
	b := append([]byte(metaMagic[name]), version)
	b = append(b, payload...)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// isUnreadable reports whether the device failed to read a file.
func isUnreadable(err error) bool { return platform.Is(err, syscall.EIO) }

// writeMeta atomically replaces a metadata file. The content is durable when it returns nil.
func (n *Node) writeMeta(name string, payload []byte) error {
	return n.writeMetaVersion(name, metaVersion, payload)
}

func (n *Node) writeMetaVersion(name string, version byte, payload []byte) error {
	replace := disk.ReplaceFile
	if slices.Contains(secretFiles, name) {
		replace = disk.ReplaceSecret
	}
	if err := replace(n.fs, n.cfg.Dir, name, encodeMeta(name, version, payload), diskCategory); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// readMeta returns the payload of a metadata file, or nil if the file does not exist.
func (n *Node) readMeta(name string) ([]byte, error) {
	b, err := readAll(n.fs, n.path(name))
	if isNotExist(err) {
		return nil, nil
	}
	if isUnreadable(err) {
		err = fmt.Errorf("%w: %w", errDamaged, err)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if len(b) < 9 || string(b[:4]) != metaMagic[name] ||
		crc32.Checksum(b[:len(b)-4], castagnoli) != binary.LittleEndian.Uint32(b[len(b)-4:]) {
		return nil, fmt.Errorf("read %s: %w", name, errDamaged)
	}
	if b[4] > metaVersion && (name != filePeers || b[4] != guardVersion) {
		return nil, fmt.Errorf("read %s: %w", name, errNewer)
	}
	return b[5 : len(b)-4], nil
}

// hasMarker reports whether a file exists. A marker counts even if it cannot be read, but a failed
// lookup is no evidence of one.
func (n *Node) hasMarker(name string) (bool, error) {
	_, err := n.fs.Stat(n.path(name))
	if isNotExist(err) {
		return false, nil
	}
	return err == nil, err
}

func readAll(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(f)
	return b, errors.Join(err, f.Close())
}

// removeMeta durably removes a metadata file.
func (n *Node) removeMeta(name string) error {
	if err := n.fs.Remove(n.path(name)); err != nil && !isNotExist(err) {
		return err
	}
	return disk.SyncDir(n.fs, n.cfg.Dir)
}
