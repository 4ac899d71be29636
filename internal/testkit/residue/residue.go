// Package residue searches the files of a node for the bytes of messages, also in compressed tables.
package residue

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Find returns the paths of the files below dir that contain marker. It fails if a node removes a file or is
// still writing a table during the search, because the bytes may be on their way to another file.
func Find(fsys vfs.FS, dir, marker string) (paths []string, err error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		path := fsys.PathJoin(dir, name)
		info, err := fsys.Stat(path)
		var found []string
		switch {
		case err != nil, info.Mode()&fs.ModeSocket != 0:
		case info.IsDir():
			found, err = Find(fsys, path, marker)
		default:
			found, err = findInFile(fsys, path, []byte(marker))
		}
		if err != nil {
			return nil, fmt.Errorf("search %s: %w", name, err)
		}
		paths = append(paths, found...)
	}
	return paths, nil
}

func findInFile(fsys vfs.FS, path string, marker []byte) ([]string, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err == nil && strings.HasSuffix(path, ".sst") {
		data, err = appendValues(data, data)
	}
	if !bytes.Contains(data, marker) {
		return nil, err
	}
	return []string{path}, err
}

// appendValues appends all values of a table, including those that a deletion covers.
func appendValues(b, table []byte) (_ []byte, err error) {
	file := new(objstorage.MemObj)
	if err := file.Write(bytes.Clone(table)); err != nil {
		return nil, err
	}
	r, err := sstable.NewReader(context.Background(), file, sstable.ReaderOptions{})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return nil, err
	}
	for kv := it.First(); kv != nil && err == nil; kv = it.Next() {
		var value []byte
		value, _, err = kv.Value(nil)
		b = append(b, value...)
	}
	return b, errors.Join(err, it.Close())
}
