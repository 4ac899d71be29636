package setup

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// A writer changes files, and can take all its changes back.
type writer struct {
	uid, gid int // the owner of the files; -1 keeps that of the process
	inverses []func() error
}

// undo takes back the changes, the latest first.
func (w *writer) undo() (err error) {
	for _, inverse := range slices.Backward(w.inverses) {
		err = errors.Join(err, inverse())
	}
	w.inverses = nil
	return err
}

// makeDirectory creates dir and its missing parents, which only their owner can enter.
func (w *writer) makeDirectory(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || filepath.Dir(dir) == dir {
		return err
	}
	if err := w.makeDirectory(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	w.inverses = append(w.inverses, func() error { return os.Remove(dir) })
	return nil
}

// create writes a file that does not exist yet.
func (w *writer) create(path string, data []byte, mode fs.FileMode) error {
	err := w.write(path, data, mode)
	if err == nil {
		w.inverses = append(w.inverses, func() error { return os.Remove(path) })
	}
	return err
}

// write writes a new file whose mode does not depend on the umask. After an error, it leaves no file of its own.
func (w *writer) write(path string, data []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, secret)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil && w.gid >= 0 {
		err = f.Chown(w.uid, w.gid)
	}
	if err == nil {
		err = errors.Join(f.Chmod(mode), f.Sync())
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// swap changes the content of path in one step, because a running node may read it at any time.
func (w *writer) swap(path string, data []byte, mode fs.FileMode) error {
	temporary := filepath.Join(filepath.Dir(path), "."+rand.Text())
	if err := w.write(temporary, data, mode); err != nil {
		return err
	}
	if err := os.Rename(temporary, path); err != nil {
		return errors.Join(err, os.Remove(temporary))
	}
	return nil
}

// replace changes the content of a file, and keeps the old content in the file Previous(path).
func (w *writer) replace(path string, data []byte, mode fs.FileMode) error {
	old, err := os.ReadFile(path)
	if err == nil {
		err = w.swap(Previous(path), old, mode)
	}
	if err == nil {
		err = w.swap(path, data, mode)
	}
	if err == nil {
		w.inverses = append(w.inverses, func() error { return os.Rename(Previous(path), path) })
	}
	return err
}

// Previous returns the path of the hidden file that keeps what a replacement has taken from path.
func Previous(path string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".previous")
}
