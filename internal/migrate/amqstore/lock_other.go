//go:build !unix

package amqstore

import (
	"errors"
	"io"
	"os"
)

// locked reports whether another process holds a lock on a file. It tries to read the file, because
// Windows refuses reads from a locked range.
func locked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = f.Read(make([]byte, 1))
	return err != nil && !errors.Is(err, io.EOF)
}
