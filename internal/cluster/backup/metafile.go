package backup

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// The metadata files of a backup are text. The last line is the checksum of the preceding lines.

const (
	category = vfs.DiskWriteCategory("backup")
	sumLine  = "sha256 %x\n"
)

// writeMetaFile appends the checksum line and replaces the file atomically and durably.
func writeMetaFile(fsys vfs.FS, dir, name string, text []byte) error {
	text = fmt.Appendf(text, sumLine, sha256.Sum256(text))
	if err := disk.ReplaceFile(fsys, dir, name, text, category); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// readMetaFile verifies a metadata file and returns its text. It returns nil if the file does not
// exist.
func readMetaFile(disk vfs.FS, dir, name string) ([]byte, error) {
	f, err := disk.Open(disk.PathJoin(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return verifyMetaFile(disk.PathJoin(dir, name), b)
}

func verifyMetaFile(name string, b []byte) ([]byte, error) {
	end := len(b) - len(fmt.Sprintf(sumLine, sha256.Sum256(nil)))
	if end < 0 || fmt.Sprintf(sumLine, sha256.Sum256(b[:end])) != string(b[end:]) {
		return nil, fmt.Errorf("%w: %s: checksum mismatch", ErrDamaged, name)
	}
	return b[:end:end], nil
}
