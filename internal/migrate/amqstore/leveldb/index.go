package leveldb

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// An index snapshot is a database in Google's LevelDB format. This file reads it without a library, because
// the libraries create a lock file in the directory.

// A visitor receives the writes of each key from the oldest to the newest. A nil value is a
// deletion. The arguments are valid only during the call.
type visitor func(key, value []byte) error

// readIndex passes the writes of the index in dir to visit. It reads the sorted
// tables from the deepest level upwards, and then the write-ahead logs.
func readIndex(dir string, visit visitor) error {
	current, err := os.ReadFile(filepath.Join(dir, "CURRENT"))
	if err != nil {
		return err
	}
	name := strings.TrimSpace(string(current))
	if !strings.HasPrefix(name, "MANIFEST-") || name != filepath.Base(name) {
		return errors.New("the file CURRENT does not name a manifest")
	}
	m := manifest{tables: map[table]bool{}, firstLog: -1}
	if err := readJournal(filepath.Join(dir, name), m.edit); err != nil {
		return err
	}
	if m.firstLog < 0 {
		return fmt.Errorf("%s is incomplete", name)
	}
	newest := map[string]uint64{}
	for _, t := range slices.SortedFunc(maps.Keys(m.tables), func(a, b table) int {
		return cmp.Or(cmp.Compare(b.level, a.level), cmp.Compare(a.number, b.number))
	}) {
		if err := readTable(dir, t.number, newest, visit); err != nil {
			return fmt.Errorf("table %06d: %w", t.number, err)
		}
	}
	logs, err := numbered(dir, ".log", 10)
	if err != nil {
		return err
	}
	if m.firstLog > 0 && !slices.Contains(logs, m.firstLog) {
		return fmt.Errorf("%06d.log is missing", m.firstLog)
	}
	for _, n := range logs {
		if n < m.firstLog && n != m.previousLog {
			continue
		}
		empty := true
		if err := readJournal(filepath.Join(dir, fmt.Sprintf("%06d.log", n)), func(b []byte) error { empty = false; return readBatch(b, visit) }); err != nil {
			return err
		}
		if empty {
			return fmt.Errorf("%06d.log %w", n, errEmptyLog)
		}
	}
	return nil
}

// errEmptyLog means damage, because ActiveMQ writes to the index just before each snapshot. The tables
// alone can look complete: they end with the clean marker of the previous snapshot.
var errEmptyLog = errors.New("has no records")

// numbered returns the numbers of the files in dir whose names consist of a number in the given
// base and the suffix. The result is sorted.
func numbered(dir, suffix string, base int) ([]int64, error) {
	entries, err := os.ReadDir(dir)
	var all []int64
	for _, e := range entries {
		if digits, ok := strings.CutSuffix(e.Name(), suffix); ok && (base == 10 || len(digits) == 16) {
			if n, err := strconv.ParseUint(digits, base, 62); err == nil {
				all = append(all, int64(n))
			}
		}
	}
	slices.Sort(all)
	return all, err
}

type table struct{ level, number int64 }

// A manifest lists the live files of an index.
type manifest struct {
	tables                map[table]bool
	firstLog, previousLog int64
}

// edit applies one record of the manifest file, which LevelDB calls a version edit.
func (m *manifest) edit(b []byte) error {
	c := content.Cursor{Rest: b}
	for len(c.Rest) > 0 {
		switch tag := c.Varint(); tag {
		case 1: // comparator
			c.Bytes()
		case 2:
			m.firstLog = c.Varint()
		case 3, 4: // next file number, last sequence
			c.Varint()
		case 5: // compaction pointer
			c.Varint()
			c.Bytes()
		case 6:
			delete(m.tables, table{c.Varint(), c.Varint()})
		case 7: // a new table, its size and its key range
			m.tables[table{c.Varint(), c.Varint()}] = true
			c.Varint()
			c.Bytes()
			c.Bytes()
		case 9:
			m.previousLog = c.Varint()
		default:
			return fmt.Errorf("unknown manifest tag %d", tag)
		}
	}
	return checkComplete(&c)
}

func checkComplete(c *content.Cursor) error {
	if c.Short {
		return errors.New("a record is truncated")
	}
	return nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksumMatches compares the CRC-32C of data with a stored checksum, which LevelDB masks by a
// rotation and an offset.
func checksumMatches(stored, data []byte) bool {
	sum := crc32.Checksum(data, castagnoli)
	return binary.LittleEndian.Uint32(stored) == (sum>>15|sum<<17)+0xa282ead8
}

// readJournal reads a manifest or a write-ahead log: blocks of 32 KiB with fragments of records.
func readJournal(path string, each func([]byte) error) error {
	const block, head, whole, last = 32 << 10, 7, 1, 4
	f, err := content.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var record []byte
	for at := int64(0); at < f.Size; {
		if left := block - at%block; left < head {
			at += left
			continue
		}
		h := f.At(at, head)
		if (h == nil || h[6] == 0) && f.DataEnd(at) == at {
			break // only zeros follow, because the Java implementation of LevelDB preallocates the file
		}
		var b []byte
		if h != nil {
			b = f.At(at, head+int64(binary.LittleEndian.Uint16(h[4:])))
		}
		if b == nil || !checksumMatches(b, b[6:]) {
			return fmt.Errorf("%s has no valid record at byte %d", filepath.Base(path), at)
		}
		at, record = at+int64(len(b)), append(record, b[head:]...)
		if b[6] == whole || b[6] == last {
			if err := each(record); err != nil {
				return fmt.Errorf("%s before byte %d: %w", filepath.Base(path), at, err)
			}
			record = record[:0]
		}
	}
	if len(record) > 0 {
		return fmt.Errorf("%s ends within a record", filepath.Base(path))
	}
	return f.Err()
}

// readBatch visits the writes of one record of a write-ahead log.
func readBatch(b []byte, visit visitor) error {
	c := content.Cursor{Rest: b}
	c.Take(12) // skip the sequence number and the count
	for len(c.Rest) > 0 {
		put, key := c.Bool(), c.Bytes()
		var value []byte
		if put {
			value = c.Bytes()
		}
		if c.Short {
			break
		}
		if err := visit(key, value); err != nil {
			return err
		}
	}
	return checkComplete(&c)
}
