package store

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// The CURRENT file names the directory of the index:
//
//	quorate store 2
//	index-000001
//	<CRC-32C of the lines above, 8 hex digits>
//
// The file is replaced atomically (temporary file, sync, rename, directory sync), so there is
// always exactly one current index. A later version must keep the three lines and the checksum.
const (
	currentFile  = "CURRENT"
	currentMagic = "quorate store "
	currentV     = 2 // version 1 used different keys for entries and bodies
	indexPrefix  = "index-"
	firstIndex   = indexPrefix + "000001"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// currentIndex returns the name of the index directory and removes the leftovers of an interrupted
// Restore. It initializes an empty directory as a new store.
func currentIndex(fs vfs.FS, dir string) (string, error) {
	names, err := fs.List(dir)
	if err != nil {
		return "", err
	}
	var have bool
	dirs := make(map[string]bool)
	for _, n := range names {
		have = have || n == currentFile
		if strings.HasPrefix(n, indexPrefix) {
			dirs[n] = true
		}
	}
	if !have {
		if len(dirs) > 0 {
			return "", fmt.Errorf("%w: an index exists, but %s is missing", ErrCorrupt, currentFile)
		}
		return firstIndex, writeCurrent(fs, dir, firstIndex)
	}
	name, err := readCurrent(fs, dir)
	if err != nil {
		return "", err
	}
	if !dirs[name] && (name != firstIndex || len(dirs) > 0) { // only a new store has no index yet
		return "", fmt.Errorf("%w: %s names %s, which is missing", ErrCorrupt, currentFile, name)
	}
	if delete(dirs, name); len(dirs) == 0 {
		return name, nil
	}
	lock, err := fs.Lock(fs.PathJoin(dir, name, "LOCK")) // another process may still be preparing the Restore
	if err != nil {
		return "", lockError{err}
	}
	for n := range dirs {
		err = errors.Join(err, fs.RemoveAll(fs.PathJoin(dir, n)))
	}
	if err = errors.Join(err, lock.Close()); err != nil {
		return "", fmt.Errorf("remove the leftovers of a restore: %w", err)
	}
	return name, nil
}

func readCurrent(fs vfs.FS, dir string) (string, error) {
	b, err := readFile(fs, fs.PathJoin(dir, currentFile))
	if err != nil {
		return "", err
	}
	lines := strings.Split(string(b), "\n")
	if len(lines) != 4 || lines[3] != "" {
		return "", fmt.Errorf("%w: %s does not have three lines", ErrCorrupt, currentFile)
	}
	v, ok := strings.CutPrefix(lines[0], currentMagic)
	if !ok {
		return "", fmt.Errorf("%w: %s is not a Quorate file", ErrCorrupt, currentFile)
	}
	if lines[2] != fmt.Sprintf("%08x", crc32.Checksum([]byte(lines[0]+"\n"+lines[1]+"\n"), castagnoli)) { // first, so that damage is not mistaken for another format
		return "", fmt.Errorf("%w: checksum mismatch in %s", ErrCorrupt, currentFile)
	}
	if v != strconv.Itoa(currentV) {
		n, _ := strconv.ParseUint(v, 10, 64) // 0 if v is not a number
		return "", fmt.Errorf("%w: store has version %q, this release supports %d", otherVersion(n, currentV), v, currentV)
	}
	if !strings.HasPrefix(lines[1], indexPrefix) || strings.ContainsAny(lines[1], `/\`) {
		return "", fmt.Errorf("%w: %s names %q", ErrCorrupt, currentFile, lines[1])
	}
	return lines[1], nil
}

func writeCurrent(fs vfs.FS, dir, name string) error {
	body := currentMagic + strconv.Itoa(currentV) + "\n" + name + "\n"
	body += fmt.Sprintf("%08x\n", crc32.Checksum([]byte(body), castagnoli))
	if err := disk.ReplaceFile(fs, dir, currentFile, []byte(body), vfs.WriteCategoryUnspecified); err != nil {
		return fmt.Errorf("write %s: %w", currentFile, err)
	}
	return nil
}

func readFile(fs vfs.FS, name string) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(f)
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return b, err
}

func isNotExist(err error) bool { return oserror.IsNotExist(err) || os.IsNotExist(err) }
