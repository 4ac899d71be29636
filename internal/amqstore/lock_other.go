//go:build !unix

package amqstore

import (
	"errors"
	"io"
	"os"
)

// locked reports whether another process holds a lock on a file. On Windows a locked range cannot be read.
func locked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = f.Read(make([]byte, 1))
	return err != nil && !errors.Is(err, io.EOF)
}
