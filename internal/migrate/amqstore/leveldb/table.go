package leveldb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/golang/snappy"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

const (
	footerSize = 48
	tableMagic = 0xdb4775248b80fb57
)

// readTable visits the writes of a sorted table whose sequence numbers exceed those in newest, and updates newest.
// The levels do not give that order, because the Java implementation can compact a newer table past an older one.
func readTable(dir string, number int64, newest map[string]uint64, visit visitor) error {
	f, err := content.Open(filepath.Join(dir, fmt.Sprintf("%06d.sst", number)))
	if errors.Is(err, fs.ErrNotExist) {
		f, err = content.Open(filepath.Join(dir, fmt.Sprintf("%06d.ldb", number)))
	}
	if err != nil {
		return err
	}
	defer f.Close()
	footer := f.At(f.Size-footerSize, footerSize)
	if footer == nil || binary.LittleEndian.Uint64(footer[footerSize-8:]) != tableMagic {
		return errors.New("the file is truncated or is not a table")
	}
	c := content.Cursor{Rest: footer}
	c.Varint() // skip the offset and size of the meta index
	c.Varint()
	return readBlock(f, c.Rest, func(_, handle []byte) error {
		return readBlock(f, handle, func(key, value []byte) error {
			if len(key) < 8 {
				return errors.New("a key has no sequence number")
			}
			key, tag := key[:len(key)-8], binary.LittleEndian.Uint64(key[len(key)-8:]) // the sequence number, and a type byte
			if tag < newest[string(key)] {
				return nil
			}
			if newest[string(key)] = tag; byte(tag) == 0 {
				value = nil
			}
			return visit(key, value)
		})
	})
}

// readBlock visits the entries of one table block. handle holds the block's offset and size.
func readBlock(f *content.File, handle []byte, visit visitor) error {
	c := content.Cursor{Rest: handle}
	offset, size := c.Varint(), c.Varint()
	b := f.At(offset, size+5)
	if c.Short || size < 0 || b == nil || !checksumMatches(b[size+1:], b[:size+1]) {
		return fmt.Errorf("no valid block at byte %d", offset)
	}
	if b[size] == 0 {
		return readEntries(bytes.Clone(b[:size]), visit)
	}
	b, err := uncompress(b[:size])
	if err != nil {
		return fmt.Errorf("block at byte %d: %w", offset, err)
	}
	return readEntries(b, visit)
}

// uncompress decodes a Snappy block. It rejects a block whose declared uncompressed length exceeds
// 32 times its size, because Snappy cannot compress that much.
func uncompress(b []byte) ([]byte, error) {
	if n, err := snappy.DecodedLen(b); err != nil || n/32 > len(b) {
		return nil, snappy.ErrCorrupt
	}
	return snappy.Decode(nil, b)
}

// readEntries visits the entries of an uncompressed table block. Each key is stored without the
// prefix that it shares with the previous key.
func readEntries(b []byte, visit visitor) error {
	if len(b) < 4 {
		return errors.New("a block is truncated")
	}
	restarts := int64(binary.LittleEndian.Uint32(b[len(b)-4:]))
	c := content.Cursor{Rest: b}
	c.Rest = c.Take(int64(len(b)) - 4*restarts - 4)
	var key []byte
	for len(c.Rest) > 0 {
		shared, unshared, size := c.Varint(), c.Varint(), c.Varint()
		if shared < 0 || shared > int64(len(key)) {
			return errors.New("a key shares more bytes than the previous key has")
		}
		key = append(key[:shared], c.Take(unshared)...)
		value := c.Take(size)
		if c.Short {
			break
		}
		if err := visit(key, value); err != nil {
			return err
		}
	}
	return checkComplete(&c)
}
